// Chooses the SSTables that a compaction leaves in place although newer runs shadow some of their
// rows. Updates to random keys leave a little garbage in every SSTable of `history`, so merging all
// overlapping SSTables would rewrite the whole database to free a small part of it.
//
// The compaction then has two output runs. The older one has the spared SSTables and the merged
// rows between them. The newer one has the rows and tombstones within the spared key ranges.
//
// Invariant: no SSTable of an older input run overlaps a spared one. Spared SSTables are therefore
// disjoint, and every other row in their key ranges is newer than theirs.

import type { SortedRun, SSTable } from "../format/version.ts";
import { compareKeys, sstableIndexOf } from "../read/run-cursor.ts";

export interface Sparing {
  /** An SSTable is rewritten only if at least this share of its rows is shadowed. */
  readonly minShare: number;
  /**
   * SSTables are chosen in descending order of that share, up to this total size. The first one is
   * chosen whatever its size.
   */
  readonly maxChosenBytes: number;
}

export interface SparingDependencies {
  isLargeEnough(sstable: SSTable, run: SortedRun): boolean;
  /** Counts the rows of `runs` in the key range of `sstable`. */
  countRows(runs: readonly SortedRun[], sstable: SSTable): Promise<number>;
}

/** Resolves to the SSTables to spare, in key order. `runs` are given newest first. */
export async function chooseSpared(
  runs: readonly SortedRun[],
  { minShare, maxChosenBytes }: Sparing,
  { isLargeEnough, countRows }: SparingDependencies,
): Promise<SSTable[]> {
  const candidates: { sstable: SSTable; share: number }[] = [];
  for (const [age, run] of runs.entries()) {
    for (const sstable of run.segments.filter((one) => isLargeEnough(one, run))) {
      if (runs.slice(age + 1).some(({ segments }) => overlaps(segments, sstable))) continue;
      const shadowed = await countRows(runs.slice(0, age), sstable);
      candidates.push({ sstable, share: Math.min(1, shadowed / sstable.rows) });
    }
  }
  const spared: SSTable[] = [];
  let chosenBytes = 0;
  for (const { sstable, share } of candidates.sort((a, b) => b.share - a.share)) {
    const fits = chosenBytes === 0 || chosenBytes + sstable.bytes <= maxChosenBytes;
    if (share < minShare || !fits) spared.push(sstable);
    chosenBytes += sstable.bytes;
  }
  return spared.sort(byKey);
}

/** Arranges the spared SSTables and the merged ones in up to two runs, newest first. */
export function arrangeRuns(spared: readonly SSTable[], merged: readonly SSTable[]): SSTable[][] {
  const older = [...spared, ...merged.filter((one) => !overlaps(spared, one))].sort(byKey);
  return [merged.filter((one) => overlaps(spared, one)), older].filter((run) => run.length > 0);
}

/**
 * Returns the position of the gap between the spared SSTables that contains `key`, or undefined if
 * one of them covers it.
 */
export function gapOf(spared: readonly SSTable[], key: Uint8Array): number | undefined {
  const index = sstableIndexOf(spared, key);
  const next = spared[index];
  return next && compareKeys(next.firstKey, key) <= 0 ? undefined : index;
}

export function overlaps(run: readonly SSTable[], { firstKey, lastKey }: SSTable): boolean {
  const next = run[sstableIndexOf(run, firstKey)];
  return next !== undefined && compareKeys(next.firstKey, lastKey) <= 0;
}

function byKey(a: SSTable, b: SSTable): number {
  return compareKeys(a.firstKey, b.firstKey);
}
