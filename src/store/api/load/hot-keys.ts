// Finds the busiest keys of one caller and prefix in one interval, at a bounded cost.
//
// A few keys have a row of their own, and a call counts either for such a row or for the prefix. A key
// without a row replaces the lightest one at growing gaps. A hot key therefore gets a row after a few
// calls, and keeps it. Its figures lack the calls before that, so they are never too high.
//
// The search ends after `maxMisses` calls for other keys, and drops the keys that are not hot by then.
// Small calls that are spread over many keys then cost no comparison or allocation for the rest of the
// interval. A sketch of heavy hitters would hash every key.

import { type LoadRow, loadCounts } from "./load-row.ts";

export const maxKeys = 8;
export const maxMisses = 1000;
/** A key keeps its row after the search if it has this share of the weight of the other calls. */
const minShare = 0.05;
/** This many bytes weigh as much as one call. */
const bytesPerCall = 1024;

export function findKeyRow(
  parent: LoadRow,
  key: Uint8Array,
  start: number,
  end: number,
  isKey: boolean,
): LoadRow | undefined {
  for (const row of parent.keys) {
    const isAlike = row.prefix.length === end - start && row.isKey === isKey;
    if (isAlike && row.covers(key, start, end, parent.prefix.length)) return row;
  }
  return undefined;
}

/** Counts a miss, and returns true if its key may get a row. A costly call may after the search too. */
export function makeRoomForKey(parent: LoadRow, mayGrow: boolean, isCostly: boolean): boolean {
  const misses = ++parent.misses;
  if (misses === maxMisses) {
    const minWeight = minShare * weightOf(parent);
    for (const row of parent.keys) if (weightOf(row) < minWeight) remove(parent, row);
  }
  if (misses >= maxMisses && !isCostly) return false;
  if (mayGrow && parent.keys.length < maxKeys) return true;
  if (parent.keys.length === 0 || misses < parent.nextReplacement) return false;
  // Gaps that keep changing cannot stay in step with a client that repeats a cycle of keys.
  parent.nextReplacement = misses + 1 + (misses >> 4);
  remove(
    parent,
    parent.keys.reduce((a, b) => (weightOf(b) <= weightOf(a) ? b : a)),
  );
  return true;
}

function remove(parent: LoadRow, row: LoadRow): void {
  for (const name of loadCounts) parent[name] += row[name];
  row.isOpen = false;
  parent.keys = parent.keys.filter((other) => other !== row);
}

function weightOf({ calls, watches, receivedBytes, sentBytes }: LoadRow): number {
  return calls + watches + (receivedBytes + sentBytes) / bytesPerCall;
}
