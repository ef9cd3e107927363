// Which runs to merge next; pure. Runs of like size are merged, as in RocksDB's universal compaction: a row is written
// some six times on its way into 20 million, a fraction of what levels cost, and filters make up for the longer list of
// runs. What that leaves lying, garbage and tombstones under scans, has rules of its own.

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
  /** Runs that are being merged. */
  readonly busy: ReadonlySet<Run>;
  /** Rows that scans have passed in vain since the table was last merged whole. */
  readonly wasted: ReadonlyMap<TableName, number>;
  /** Tables whose next whole merge needs no more than leftovers. */
  readonly due: ReadonlySet<TableName>;
  /** A series of deletes is under way. */
  readonly isDeleting: boolean;
  readonly tuning: Tuning;
}

const tierRuns = 4;
/** An older run joins while it is no larger than this times those before it together. */
const tierRatio = 1.5;
/** Of all bytes. */
const maxGarbageShare = 0.08;
/** During a series of deletes: each merge halves the whole, so all of them together copy it once. */
const maxDeferredShare = 0.5;
/** Once a series of deletes has ended, and a merge is not soon outdated. */
const maxLeftoverShare = 0.005;
const minTombstoneBytes = 8;

/** The commits whose runs have not been swept. A large commit has many files, named NUMBER-0, NUMBER-1 and so on, and counts once. */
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

/** All fresh runs at once, so that the files which they share are gone or one table's afterwards. Small runs go with them. */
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

/** Of runs that are not fresh; undefined when nothing is worth it. */
export function planMerge(situation: Situation): TableMerge | undefined {
  const wholes = planWholeTables(situation).sort((a, b) => garbageOf(b.runs) - garbageOf(a.runs));
  if (isMuchGarbage(garbageOf(wholes.flatMap(({ runs }) => runs)), situation)) return wholes[0];
  return (
    wholes.find(({ table, runs }) => situation.due.has(table) && hasLeftovers(runs, situation)) ??
    wholes.find(({ table }) => isSlowToScan(table, situation)) ??
    tableNames.map((table) => planTier(table, situation)).find((merge) => merge !== undefined)
  );
}

/** Of each table the oldest runs, as far as they are free, unless they are one without garbage. */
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

/** `version` with what a merge has made in the place of its runs. */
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

/** Scans have lost as much time as merging all of it takes: so neither costs more than twice what it had to. */
function isSlowToScan(table: TableName, { version, wasted, tuning }: Situation): boolean {
  return (wasted.get(table) ?? 0) > tuning.wastedRows + sumOf(version[table], "bytes") / 16;
}

function mergeOf(version: Version, table: TableName, runs: readonly Run[]): TableMerge {
  return { table, runs, isOldest: runs.at(-1) === version[table].at(-1) };
}
