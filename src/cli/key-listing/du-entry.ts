// Formats an entry of `portal du`, whose size is that of its live data or of its history.

import type { SizedEntry } from "../../operations/key-listing/rank-history.ts";
import type { CommandRun } from "../context/command-run.ts";
import { formatKey } from "./with-level.ts";

/** Returns the entry's name, and that of a subfolder that has more than half of its bytes. */
export function entryText(run: CommandRun, { key, bytes, largest }: SizedEntry): string {
  if (!largest || 2 * largest.bytes <= bytes) return formatKey(run, key);
  const name = formatKey(run, largest.key.subarray(key.length));
  return `${formatKey(run, key)}  (${Math.floor((100 * largest.bytes) / bytes)}% in ${name})`;
}

export function entryJson(run: CommandRun, { largest, ...entry }: SizedEntry) {
  return {
    ...entry,
    key: formatKey(run, entry.key),
    largest: largest && { ...largest, key: formatKey(run, largest.key) },
  };
}
