// Computes the free space that the LSM tree needs in order to free more.
//
// An ordinary compaction of `history` keeps all its inputs until it ends. On a nearly full disk,
// `LsmCompactor` reclaims space in steps instead. A step is a compaction of all runs of `history`
// that spares most of the base: the large SSTables that overlap no older one. It copies the other
// SSTables, which form the overlay, and at least one SSTable of the base. That is the space that it
// needs.
//
// Invariant: while the member keeps new data out of the headroom, a step fits. Deletes and MVCC
// compaction may use the headroom, but once less than half is left, each commit first waits for
// steps. MVCC compaction adds a row to the overlay only by making a larger one garbage, so those
// steps free what it has used.

import {
  allRuns,
  garbageOf,
  type SortedRun,
  type SSTable,
  sumOf,
  type Version,
} from "../format/version.ts";
import type { Tuning } from "../tuning.ts";
import { isWorthMoving } from "./merge-runs.ts";
import { overlaps } from "./spared-sstables.ts";

/**
 * A file may take this share of the disk, so that a small disk needs little headroom. The output
 * files of compactions are limited to the same share of the database, which keeps cleanings small.
 */
const maxFileShare = 1 / 32;
/**
 * Room for one commit of an MVCC compaction, for its copy in the next step and for the WAL, as a
 * multiple of `smallBytes`.
 */
const commitRatio = 48;
/** Deleting all keys and compacting writes up to this multiple of the size of the `current` table. */
const deleteRatio = 4;
/**
 * The space for deletes raises the headroom to at most this share of the capacity, so that a mostly
 * free disk is not reported as full. Many small keys may then have to be deleted in several parts.
 */
const maxDeleteShare = 1 / 3;

/** Returns the headroom of `version`, including the space to flush `unflushedBytes`. */
export function headroomOf(
  version: Version,
  tuning: Tuning,
  unflushedBytes: number,
  freeBytes: number,
): number {
  const segments = baseOf(version.history, tuning);
  const overlayBytes = overlayBytesOf(version.history, tuning);
  const fileBytes = segments.reduce((max, one) => Math.max(max, one.bytes), tuning.targetFileBytes);
  const totalBytes = sumOf(allRuns(version), "bytes") + unflushedBytes;
  const stepBytes = Math.min(
    totalBytes,
    overlayBytes + fileBytes + commitRatio * tuning.smallBytes,
  );
  let deleteBytes = deleteRatio * (sumOf(version.current, "bytes") - garbageOf(version.current));
  // That table shares the prefixes of keys, but the history of a delete holds the whole key.
  for (const one of version.current.flatMap((run) => run.segments))
    deleteBytes +=
      (one.rows - 2 * one.tombstones) * Math.max(one.firstKey.length, one.lastKey.length);
  const maxDeleteBytes = maxDeleteShare * (freeBytes + totalBytes) - 2 * stepBytes;
  return unflushedBytes + 2 * stepBytes + Math.max(0, Math.min(deleteBytes, maxDeleteBytes));
}

/** Returns the SSTables that a step can spare. */
export function baseOf(runs: readonly SortedRun[], tuning: Tuning): SSTable[] {
  const input = { runs, isOldest: true, isUrgent: true };
  return runs.flatMap(({ segments }, age) => {
    const older = runs.slice(age + 1);
    return segments.filter(
      (one) =>
        isWorthMoving(one, input, tuning) && !older.some((run) => overlaps(run.segments, one)),
    );
  });
}

/** Returns the size of the SSTables that a step cannot spare. */
export function overlayBytesOf(runs: readonly SortedRun[], tuning: Tuning): number {
  return sumOf(runs, "bytes") - sumOf([{ segments: baseOf(runs, tuning) }], "bytes");
}

/** Limits the size of files to a share of `bytes`, but not to less than `minBytes`. */
export function withFilesFor(tuning: Tuning, bytes: number, minBytes: number): Tuning {
  const maxBytes = Math.max(minBytes, maxFileShare * bytes);
  return { ...tuning, targetFileBytes: Math.min(tuning.targetFileBytes, maxBytes) };
}
