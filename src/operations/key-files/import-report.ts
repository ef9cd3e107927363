// Describes the plan and the result of an import in the sentences that both the command line and
// the dashboard show.

import { type ByteString, displayText } from "./byte-string.ts";
import type { ImportPlan, ImportResult } from "./key-import.ts";

/** Returns a line such as "2 to create, 1 to change, 7 identical". */
export function describePlan({ counts, conflicts }: ImportPlan): string {
  const leftAlone = [
    [conflicts.length, "in conflict"],
    [counts.kept, "different but kept"],
    [counts.leased, "leased and skipped"],
    [counts.outside, "outside the prefix"],
  ] as const;
  return [
    [counts.create, "to create"] as const,
    [counts.change, "to change"] as const,
    [counts.identical, "identical"] as const,
    ...leftAlone.filter(([count]) => count > 0),
  ]
    .map(([count, label]) => `${count.toLocaleString("en")} ${label}`)
    .join(", ");
}

/**
 * Returns sentences that account for every planned key. Keys are written in order, so a range
 * identifies them. The caller lists the conflicts, which can be anywhere in those ranges.
 */
export function describeResult({ keys }: ImportResult<unknown>): string[] {
  const { written, conflict, unknown, unwritten } = keys;
  const isStopped = unknown.length + unwritten.length > 0;
  const where = isStopped && written.length > 0 ? `: ${rangeOf(written)}` : "";
  return [
    `Wrote ${keyCount(written.length)}${where}.`,
    unknown.length > 0 &&
      `The store did not confirm ${keyCount(unknown.length)}, which may have been written: ${rangeOf(unknown)}.`,
    unwritten.length > 0 && `Did not write ${keyCount(unwritten.length)}: ${rangeOf(unwritten)}.`,
    conflict.length > 0 && `Skipped ${keyCount(conflict.length)} that changed after the preview.`,
  ].filter((sentence) => sentence !== false);
}

export function keyCount(count: number): string {
  return `${count.toLocaleString("en")} ${count === 1 ? "key" : "keys"}`;
}

function rangeOf(keys: readonly ByteString[]): string {
  const [first, last] = [keys[0], keys.at(-1)].map((key = "") => `"${displayText(key)}"`);
  return keys.length === 1 ? `${first}` : `${first} to ${last}`;
}
