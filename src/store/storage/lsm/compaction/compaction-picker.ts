// Pure functions that pick the sorted runs for the next LSM compaction.
//
// The strategy is size-tiered, like RocksDB's universal compaction: adjacent runs of similar size
// are merged. In a table of 20 million rows, each row is written about six times, a fraction of the
// write amplification of leveled compaction. Bloom filters compensate for the larger number of
// runs.
//
// Size-tiered compaction alone would leave garbage in old runs and tombstones that slow down scans.
// Separate rules therefore trigger a full compaction of a table when it has too much garbage, or
// when scans have wasted too much work.
//
// `history` holds nearly all bytes, so compacting it at once would double the disk usage. It is
// cleaned instead, like the log of a log-structured file system. Each cleaning rewrites only the few
// SSTables with the most garbage, and a full compaction of `history` is a series of cleanings.
//
// Cleanings also run ahead of those rules, as far as their credit allows. Each byte of new garbage
// earns the right to copy two bytes. A fixed threshold would not do. A low one costs ten copies per
// byte when updates are spread evenly, and a high one wastes space when most garbage is dense.

import { type TableName, tableNames } from "../../backend.ts";
import {
  allRuns,
  filesOf,
  garbageOf,
  type SortedRun,
  sstableOf,
  sumOf,
  type Version,
} from "../format/version.ts";
import type { Tuning } from "../tuning.ts";
import { overlayBytesOf } from "./headroom.ts";
import type { MergeInput, MergeOutput } from "./merge-runs.ts";
import type { Sparing } from "./spared-sstables.ts";

export interface TableCompaction extends MergeInput {
  readonly table: TableName;
}

export interface PickerState {
  readonly version: Version;
  /** Runs that are inputs of a compaction in progress, or are damaged. */
  readonly busy: Pick<ReadonlySet<SortedRun>, "has">;
  /** For each table, the rows that scans have had to skip since its last full compaction. */
  readonly wasted: ReadonlyMap<TableName, number>;
  /**
   * Tables for which `reclaim` has lowered the garbage threshold of the next full compaction to
   * `maxLeftoverShare`.
   */
  readonly due: ReadonlySet<TableName>;
  /** The bytes that cleanings may copy before any threshold is reached. */
  readonly creditBytes: number;
  /** The newest output run of the last cleaning, if that cleaning found nothing to rewrite. */
  readonly cleanRun: SortedRun | undefined;
  /** Whether the disk is so full that steps have taken over from cleanings. */
  readonly isTight: boolean;
  /** Whether a series of deletes, such as an MVCC compaction, is in progress. */
  readonly isDeleting: boolean;
  /** Whether the disk has too little free space to let garbage accumulate. */
  readonly isSpaceScarce: boolean;
  readonly tuning: Tuning;
}

const minTierRuns = 4;
/**
 * An older run joins a tier if its size is at most this multiple of the combined size of the tier's
 * newer runs.
 */
const tierRatio = 1.5;
/**
 * Share of the database's bytes that may be garbage before a full compaction starts. Under random
 * updates, that compaction copies all live data, so this share costs two copied bytes for each
 * byte that is freed. A nearly full disk has a lower share.
 */
const maxGarbageShare = 1 / 3;
export const maxScarceShare = 0.08;
/**
 * The garbage threshold during a series of deletes. Each compaction then halves the data, so all of
 * them together copy it only once.
 */
const maxDeferredShare = 0.5;
/**
 * The garbage threshold after a series of deletes has ended, when further deletes will not soon
 * undo a compaction's benefit.
 */
const maxLeftoverShare = 0.005;
/** The bytes that cleanings may copy for each byte of new garbage. */
export const creditRatio = 2;
/** Credit is not spent on an SSTable with a smaller share of garbage than this. */
const minCleanedShare = 0.05;
/** One cleaning rewrites this share of `history`, which bounds the temporary space that it takes. */
const cleaningShare = 1 / 32;
const minTombstoneBytes = 8;
const maxDriftBytesPerRow = 32;

/**
 * Counts the commits that still have L0 runs. A large commit has several files, named NUMBER-0,
 * NUMBER-1 and so on, and counts once.
 */
export function countL0Commits(version: Version): number {
  const files = filesOf(allRuns(version).filter((run) => run.isFresh));
  return new Set([...files.keys()].map((name) => Number.parseInt(name, 10))).size;
}

export function l0GarbageOf(runs: readonly SortedRun[]): number {
  return runs.reduce((sum, run) => sum + (run.isFresh ? run.garbageBytes : 0), 0);
}

export function isL0CompactionDue(state: PickerState): boolean {
  const { version, tuning } = state;
  const l0Runs = allRuns(version).filter((run) => run.isFresh);
  if (countL0Commits(version) >= tuning.l0CompactionCommits) return true;
  if (filesOf(l0Runs).size >= 2 * tuning.l0CompactionCommits) return true;
  if (exceedsGarbageLimit(l0GarbageOf(l0Runs), state)) return true;
  // Cleanings cannot see the deletes in L0, so those must not grow beyond the size of a cleaning.
  if (l0GarbageOf(version.history) > cleaningBytesOf(version.history, tuning)) return true;
  return tableNames.some((table) => version[table][0]?.isFresh && isSlowToScan(table, state));
}

/**
 * Picks the L0 runs of all tables together, so that afterwards no file is shared between tables.
 * Small runs that directly follow a table's L0 runs are included.
 */
export function pickL0Compaction({ version, busy, tuning }: PickerState): TableCompaction[] {
  const joins = (run: SortedRun) =>
    run.isFresh || (!busy.has(run) && sumOf([run], "bytes") < tuning.smallBytes);
  return tableNames.flatMap((table) => {
    const runs = version[table];
    if (!runs[0]?.isFresh) return [];
    const end = runs.findIndex((run) => !joins(run));
    return withSparing(compactionOf(version, table, end < 0 ? runs : runs.slice(0, end)));
  });
}

/**
 * Picks one step of reclaiming space on a nearly full disk (see headroom.ts). It includes the L0
 * compaction, because files in L0 are shared between tables. No compaction may be in progress.
 */
export function pickStep(state: PickerState, sparing: Sparing): TableCompaction[] {
  const { version, busy } = state;
  const end = version.history.findIndex((run) => busy.has(run));
  const runs = end < 0 ? version.history : version.history.slice(0, end);
  const others = pickL0Compaction(state).filter(({ table }) => table !== "history");
  if (runs.length === 0) return others;
  return [{ ...compactionOf(version, "history", runs), sparing, isUrgent: true }, ...others];
}

/** Picks the next compaction of runs outside L0. Returns undefined if none is worthwhile. */
export function pickCompaction(state: PickerState): TableCompaction | undefined {
  const fullCompactions = pickFullCompactions(state)
    .filter(
      ({ table, runs }) => table !== "history" || !(state.isTight || runs[0] === state.cleanRun),
    )
    .sort((a, b) => garbageOf(b.runs) - garbageOf(a.runs));
  const isOverLimit = exceedsGarbageLimit(
    garbageOf(fullCompactions.flatMap(({ runs }) => runs)),
    state,
  );
  const full =
    (isOverLimit ? fullCompactions[0] : undefined) ??
    fullCompactions.find(({ table, runs }) => state.due.has(table) && hasLeftovers(runs, state)) ??
    fullCompactions.find(({ table }) => isSlowToScan(table, state));
  if (full) return full.table === "history" ? cleaningOf(full, Number.MIN_VALUE, state) : full;
  const history = fullCompactions.find(({ table }) => table === "history");
  if (history && isCleaningDue(history.runs, state))
    return cleaningOf(history, minCleanedShare, state);
  return pickAnyTier(state);
}

function cleaningOf(
  history: TableCompaction,
  minShare: number,
  { tuning }: PickerState,
): TableCompaction {
  // Every cleaning reads the whole overlay, so it rewrites at least as much of the base.
  const { runs } = history;
  const maxChosenBytes = Math.max(cleaningBytesOf(runs, tuning), overlayBytesOf(runs, tuning));
  return { ...history, sparing: { minShare, maxChosenBytes } };
}

/** At least two files must fit, and each is a little larger than the target size. */
function cleaningBytesOf(runs: readonly SortedRun[], tuning: Tuning): number {
  return Math.max(2.5 * tuning.targetFileBytes, cleaningShare * sumOf(runs, "bytes"));
}

export function pickAnyTier(state: PickerState): TableCompaction | undefined {
  return tableNames.map((table) => pickTier(table, state)).find((tier) => tier !== undefined);
}

/** Returns whether these runs of `history` have enough garbage and credit for a cleaning. */
export function isCleaningDue(runs: readonly SortedRun[], state: PickerState): boolean {
  const { creditBytes, tuning } = state;
  // Less than a file's worth would not repay the start of the compaction thread.
  const minBytes = Math.max(tuning.targetFileBytes, (cleaningShare / 2) * sumOf(runs, "bytes"));
  if (Math.min(creditBytes, garbageOf(runs)) <= minBytes) return false;
  return creditBytes > overlayBytesOf(runs, tuning);
}

/** Returns whether this much garbage is worth copying all live data, however much space is free. */
export function isWorthFullCompaction(bytes: number, state: PickerState): boolean {
  return exceedsGarbageLimit(bytes, { ...state, isSpaceScarce: false });
}

/**
 * Picks, for each table, its oldest runs up to the first one that is busy or in L0. Skips a table
 * if that leaves only a single run without garbage.
 */
export function pickFullCompactions({ version, busy }: PickerState): TableCompaction[] {
  return tableNames.flatMap((table) => {
    const all = version[table];
    const runs = all.slice(all.findLastIndex((run) => run.isFresh || busy.has(run)) + 1);
    return runs.length > 1 || garbageOf(runs) > 0 ? compactionOf(version, table, runs) : [];
  });
}

function hasLeftovers(runs: readonly SortedRun[], { version, tuning }: PickerState): boolean {
  return (
    garbageOf(runs) >
    Math.max(tuning.smallBytes, maxLeftoverShare * sumOf(allRuns(version), "bytes"))
  );
}

/** Returns `version` with the input runs of a compaction replaced by its output. */
export function applyCompaction(
  version: Version,
  compaction: TableCompaction,
  output: MergeOutput,
): Version {
  const { table, runs, isOldest } = compaction;
  const segments = output.flat();
  const freed = sumOf(runs, "bytes") - sumOf([{ segments }], "bytes");
  let left = runs.reduce((sum, run) => sum + run.garbageBytes, 0) - Math.max(0, freed);
  if (isOldest && output.length === 2) left += driftCorrection(left, runs, output);
  const garbageBytes =
    isOldest && output.length < 2
      ? 0
      : Math.max(left, sumOf([{ segments }], "tombstones") * minTombstoneBytes);
  const merged = output.map((sstables, age) => ({
    segments: sstables.map((sstable) => sstableOf(sstable, sstable.fileBytes)),
    isFresh: false,
    garbageBytes: age === 0 ? garbageBytes : 0,
  }));
  const at = version[table].indexOf(runs[0] as SortedRun);
  return { ...version, [table]: version[table].toSpliced(at, runs.length, ...merged) };
}

/**
 * The garbage that a commit estimates for a row differs by a few bytes from what a compaction later
 * frees. Cleanings may go on for ever without a single output run, which would reset the estimate, so
 * these errors would add up. The rows of the newer output run give a second estimate, as each shadows
 * one older row. That one is far off if row sizes vary, so it may only correct the possible error.
 */
function driftCorrection(
  leftBytes: number,
  runs: readonly SortedRun[],
  output: MergeOutput,
): number {
  const after = output.map((segments) => ({ segments }));
  const [newer, older] = [after.slice(0, 1), after.slice(1)];
  const rowBytes = sumOf(older, "bytes") / sumOf(older, "rows");
  const maxBytes = maxDriftBytesPerRow * (sumOf(runs, "rows") - sumOf(after, "rows"));
  const bytes = sumOf(newer, "rows") * rowBytes + sumOf(newer, "tombstones") * minTombstoneBytes;
  return Math.max(-maxBytes, Math.min(maxBytes, Math.round(bytes) - leftBytes));
}

function pickTier(table: TableName, { version, busy }: PickerState): TableCompaction | undefined {
  let tier: SortedRun[] = [];
  for (const run of version[table]) {
    const isFree = !run.isFresh && !busy.has(run);
    if (!isFree || sumOf([run], "bytes") > tierRatio * sumOf(tier, "bytes")) {
      if (tier.length >= minTierRuns) break;
      tier = [];
    }
    if (isFree) tier.push(run);
  }
  return tier.length < minTierRuns ? undefined : withSparing(compactionOf(version, table, tier));
}

/** Spares all large SSTables of `history`, because cleanings decide which are worth rewriting. */
function withSparing(compaction: TableCompaction): TableCompaction {
  const sparing = { minShare: Number.POSITIVE_INFINITY, maxChosenBytes: 0 };
  return compaction.table === "history" ? { ...compaction, sparing } : compaction;
}

export function exceedsGarbageLimit(bytes: number, state: PickerState): boolean {
  const { version, tuning, isDeleting } = state;
  const usualShare = state.isSpaceScarce ? maxScarceShare : maxGarbageShare;
  const share = isDeleting ? maxDeferredShare : usualShare;
  return bytes > Math.max(tuning.smallBytes, share * sumOf(allRuns(version), "bytes"));
}

/**
 * Returns whether scans have wasted as much time as a full compaction of the table would take.
 * Compacting at this break-even point keeps the total cost within twice the optimum.
 */
function isSlowToScan(table: TableName, { version, wasted, tuning }: PickerState): boolean {
  return (wasted.get(table) ?? 0) > tuning.minWastedRows + sumOf(version[table], "bytes") / 16;
}

function compactionOf(
  version: Version,
  table: TableName,
  runs: readonly SortedRun[],
): TableCompaction {
  return { table, runs, isOldest: runs.at(-1) === version[table].at(-1) };
}
