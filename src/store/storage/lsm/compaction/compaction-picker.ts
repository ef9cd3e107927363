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

import { type TableName, tableNames } from "../../backend.ts";
import {
  allRuns,
  filesOf,
  garbageOf,
  type Run,
  type Segment,
  segmentOf,
  sumOf,
  type Version,
} from "../format/version.ts";
import type { Tuning } from "../tuning.ts";
import type { MergeInput } from "./merge-runs.ts";

export interface TableMerge extends MergeInput {
  readonly table: TableName;
}

export interface Situation {
  readonly version: Version;
  /** Runs that are inputs of a compaction in progress. */
  readonly busy: ReadonlySet<Run>;
  /** For each table, the rows that scans have had to skip since its last full compaction. */
  readonly wasted: ReadonlyMap<TableName, number>;
  /**
   * Tables for which `reclaim` has lowered the garbage threshold of the next full compaction to
   * `maxLeftoverShare`.
   */
  readonly due: ReadonlySet<TableName>;
  /** Whether a series of deletes, such as an MVCC compaction, is in progress. */
  readonly isDeleting: boolean;
  readonly tuning: Tuning;
}

const tierRuns = 4;
/**
 * An older run joins a tier if its size is at most this multiple of the combined size of the tier's
 * newer runs.
 */
const tierRatio = 1.5;
/** Share of the database's bytes that may be garbage before a full compaction starts. */
const maxGarbageShare = 0.08;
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
const minTombstoneBytes = 8;

/**
 * Counts the commits that still have L0 runs. A large commit has several files, named NUMBER-0,
 * NUMBER-1 and so on, and counts once.
 */
export function freshCommitsOf(version: Version): number {
  const files = filesOf(allRuns(version).filter((run) => run.isFresh));
  return new Set([...files.keys()].map((name) => Number.parseInt(name, 10))).size;
}

export function isSweepDue(situation: Situation): boolean {
  const { version, tuning } = situation;
  const fresh = allRuns(version).filter((run) => run.isFresh);
  if (filesOf(fresh).size >= tuning.freshFiles) return true;
  if (
    isMuchGarbage(
      fresh.reduce((sum, run) => sum + run.garbageBytes, 0),
      situation,
    )
  )
    return true;
  return tableNames.some((table) => version[table][0]?.isFresh && isSlowToScan(table, situation));
}

/**
 * Picks the L0 runs of all tables together, so that afterwards no file is shared between tables.
 * Small runs that directly follow a table's L0 runs are included.
 */
export function planSweep({ version, busy, tuning }: Situation): TableMerge[] {
  const joins = (run: Run) =>
    run.isFresh || (!busy.has(run) && sumOf([run], "bytes") < tuning.smallBytes);
  return tableNames.flatMap((table) => {
    const runs = version[table];
    if (!runs[0]?.isFresh) return [];
    const end = runs.findIndex((run) => !joins(run));
    return mergeOf(version, table, end < 0 ? runs : runs.slice(0, end));
  });
}

/** Picks the next compaction of runs outside L0. Returns undefined if none is worthwhile. */
export function planMerge(situation: Situation): TableMerge | undefined {
  const wholes = planWholeTables(situation).sort((a, b) => garbageOf(b.runs) - garbageOf(a.runs));
  if (isMuchGarbage(garbageOf(wholes.flatMap(({ runs }) => runs)), situation)) return wholes[0];
  return (
    wholes.find(({ table, runs }) => situation.due.has(table) && hasLeftovers(runs, situation)) ??
    wholes.find(({ table }) => isSlowToScan(table, situation)) ??
    tableNames.map((table) => planTier(table, situation)).find((merge) => merge !== undefined)
  );
}

/**
 * Picks, for each table, its oldest runs up to the first one that is busy or in L0. Skips a table
 * if that leaves only a single run without garbage.
 */
export function planWholeTables({ version, busy }: Situation): TableMerge[] {
  return tableNames.flatMap((table) => {
    const all = version[table];
    const runs = all.slice(all.findLastIndex((run) => run.isFresh || busy.has(run)) + 1);
    return runs.length > 1 || garbageOf(runs) > 0 ? mergeOf(version, table, runs) : [];
  });
}

function hasLeftovers(runs: readonly Run[], { version, tuning }: Situation): boolean {
  return (
    garbageOf(runs) >
    Math.max(tuning.smallBytes, maxLeftoverShare * sumOf(allRuns(version), "bytes"))
  );
}

/** Returns `version` with the input runs of a compaction replaced by its output. */
export function withMerged(version: Version, merge: TableMerge, made: readonly Segment[]): Version {
  const { table, runs, isOldest } = merge;
  const segments = made.map((segment) => segmentOf(segment, segment.fileBytes));
  const freed = sumOf(runs, "bytes") - sumOf([{ segments }], "bytes");
  const left = runs.reduce((sum, run) => sum + run.garbageBytes, 0) - Math.max(0, freed);
  const garbageBytes = isOldest
    ? 0
    : Math.max(left, sumOf([{ segments }], "tombstones") * minTombstoneBytes);
  const merged = segments.length > 0 ? [{ segments, isFresh: false, garbageBytes }] : [];
  const at = version[table].indexOf(runs[0] as Run);
  return { ...version, [table]: version[table].toSpliced(at, runs.length, ...merged) };
}

function planTier(table: TableName, { version, busy }: Situation): TableMerge | undefined {
  let tier: Run[] = [];
  for (const run of version[table]) {
    const isFree = !run.isFresh && !busy.has(run);
    if (!isFree || sumOf([run], "bytes") > tierRatio * sumOf(tier, "bytes")) {
      if (tier.length >= tierRuns) break;
      tier = [];
    }
    if (isFree) tier.push(run);
  }
  return tier.length >= tierRuns ? mergeOf(version, table, tier) : undefined;
}

export function isMuchGarbage(bytes: number, { version, tuning, isDeleting }: Situation): boolean {
  const share = isDeleting ? maxDeferredShare : maxGarbageShare;
  return bytes > Math.max(tuning.smallBytes, share * sumOf(allRuns(version), "bytes"));
}

/**
 * Returns whether scans have wasted as much time as a full compaction of the table would take.
 * Compacting at this break-even point keeps the total cost within twice the optimum.
 */
function isSlowToScan(table: TableName, { version, wasted, tuning }: Situation): boolean {
  return (wasted.get(table) ?? 0) > tuning.wastedRows + sumOf(version[table], "bytes") / 16;
}

function mergeOf(version: Version, table: TableName, runs: readonly Run[]): TableMerge {
  return { table, runs, isOldest: runs.at(-1) === version[table].at(-1) };
}
