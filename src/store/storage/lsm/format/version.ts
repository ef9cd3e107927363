// What a database consists of at one moment. A version never changes: a commit or a merge makes the next.

import { type TableName, tableNames } from "../../backend.ts";

/** Sorted rows of one table in one file, with an index and a filter. */
export interface Segment {
  readonly file: string;
  readonly fileBytes: number;
  /** Its own part of the file. */
  readonly bytes: number;
  /** Tombstones included. */
  readonly rows: number;
  readonly tombstones: number;
  readonly firstKey: Uint8Array;
  readonly lastKey: Uint8Array;
  /** Levels of index above the rows; with 0 the root holds them. */
  readonly height: number;
  /** The filter follows the root. */
  readonly rootOffset: number;
  readonly rootBytes: number;
}

/** Segments in key order that do not overlap; at least one. */
export interface Run {
  readonly segments: readonly Segment[];
  /** As a commit wrote it, into one file with those of other tables. Such runs are a table's newest. */
  readonly isFresh: boolean;
  /** About what merging it with all older runs would free: its tombstones, and the rows that it hides. */
  readonly garbageBytes: number;
}

/** Each table's runs, newest first: the first that has a key decides. */
export type Version = Readonly<Record<TableName, readonly Run[]>>;

export function versionOf(runsOf: (table: TableName) => readonly Run[]): Version {
  return Object.fromEntries(tableNames.map((table) => [table, runsOf(table)])) as Version;
}

/** With its fields in one order, wherever it came from: code that has seen one shape alone reads it faster. */
export function segmentOf(facts: Omit<Segment, "fileBytes">, fileBytes: number): Segment {
  const { file, bytes, rows, tombstones, height, rootOffset, rootBytes } = facts;
  const [firstKey, lastKey] = [Uint8Array.from(facts.firstKey), Uint8Array.from(facts.lastKey)];
  return {
    file,
    fileBytes,
    bytes,
    rows,
    tombstones,
    firstKey,
    lastKey,
    height,
    rootOffset,
    rootBytes,
  };
}

export function allRuns(version: Version): Run[] {
  return tableNames.flatMap((table) => version[table]);
}

/** Names and sizes. */
export function filesOf(runs: readonly Run[]): Map<string, number> {
  const files = new Map<string, number>();
  for (const run of runs)
    for (const { file, fileBytes } of run.segments) files.set(file, fileBytes);
  return files;
}

export function sumOf(
  runs: readonly Pick<Run, "segments">[],
  what: "bytes" | "rows" | "tombstones",
): number {
  let sum = 0;
  for (const run of runs) for (const segment of run.segments) sum += segment[what];
  return sum;
}

export function garbageOf(runs: readonly Run[]): number {
  return Math.min(
    sumOf(runs, "bytes"),
    runs.reduce((sum, run) => sum + run.garbageBytes, 0),
  );
}
