// Finds the entries of a level that have the most history, including those without a live key.

import { latin1, latin1Bytes } from "../../base/bytes.ts";
import { folderMark, type LevelHistory } from "./measure-history.ts";
import type { EntryUsage } from "./measure-level.ts";
import { folderRule, type Subfolder } from "./walk-level.ts";

export type SizedEntry = Omit<EntryUsage, "keys">;

export interface RankOptions {
  readonly prefix: Uint8Array;
  readonly separator: Uint8Array;
  readonly limit: number;
}

/** The largest entry comes first. */
export function rankHistory(
  { entries, subfolders }: LevelHistory,
  { prefix, separator, limit }: RankOptions,
): SizedEntry[] {
  const folderOf = folderRule(prefix, separator);
  const largest = new Map<string, Subfolder>();
  for (const [name, bytes] of subfolders) {
    const key = latin1Bytes(name);
    const parent = latin1(folderOf(key) ?? key) + folderMark;
    if (bytes > (largest.get(parent)?.bytes ?? 0)) largest.set(parent, { key, bytes });
  }
  const ranked = [...entries].sort((a, b) => b[1] - a[1]).slice(0, limit);
  return ranked.map(([name, bytes]) => ({
    kind: name.endsWith(folderMark) ? "folder" : "key",
    key: latin1Bytes(name.replace(folderMark, "")),
    bytes,
    largest: largest.get(name),
  }));
}
