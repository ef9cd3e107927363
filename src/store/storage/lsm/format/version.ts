// The shape of the LSM tree at one moment: the sorted runs of each table, and their SSTables. A
// version is immutable, and each commit or compaction produces a new one. The field names of
// `SSTable` and `SortedRun` are part of the manifest format.

import { type TableName, tableNames } from "../../backend.ts";

/**
 * The metadata of an SSTable: sorted rows of one table, with an index and a Bloom filter. A file
 * that a commit wrote can hold several SSTables. The on-disk format calls an SSTable a segment.
 */
export interface SSTable {
  readonly file: string;
  readonly fileBytes: number;
  /** Size of this SSTable, which may be only a part of the file. */
  readonly bytes: number;
  /** Number of rows, including tombstones. */
  readonly rows: number;
  readonly tombstones: number;
  readonly firstKey: Uint8Array;
  readonly lastKey: Uint8Array;
  /** Number of index levels above the data blocks. At 0, the root is the only data block. */
  readonly height: number;
  /** File offset of the root block. The Bloom filter directly follows that block. */
  readonly rootOffset: number;
  readonly rootBytes: number;
}

/** A sorted run: one or more SSTables in key order that do not overlap. */
export interface SortedRun {
  /** The run's SSTables, under the name that the manifest uses for them. */
  readonly segments: readonly SSTable[];
  /**
   * Whether this is an L0 run: written by a commit and not yet compacted. L0 runs are a table's
   * newest, and share their files with the runs of other tables.
   */
  readonly isFresh: boolean;
  /**
   * Estimated bytes that compacting this run with all older runs would free: its tombstones and the
   * rows that it shadows.
   */
  readonly garbageBytes: number;
}

/**
 * The sorted runs of each table, newest first. For any key, the first run that contains it has its
 * current row.
 */
export type Version = Readonly<Record<TableName, readonly SortedRun[]>>;

export function versionOf(runsOf: (table: TableName) => readonly SortedRun[]): Version {
  return Object.fromEntries(tableNames.map((table) => [table, runsOf(table)])) as Version;
}

/**
 * Builds an SSTable with its fields in a fixed order. All instances then share one V8 hidden class,
 * which keeps the read path monomorphic.
 */
export function sstableOf(metadata: Omit<SSTable, "fileBytes">, fileBytes: number): SSTable {
  const { file, bytes, rows, tombstones, height, rootOffset, rootBytes } = metadata;
  const [firstKey, lastKey] = [
    Uint8Array.from(metadata.firstKey),
    Uint8Array.from(metadata.lastKey),
  ];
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

export function allRuns(version: Version): SortedRun[] {
  return tableNames.flatMap((table) => version[table]);
}

/** Returns the name and size of every file that the runs use. */
export function filesOf(runs: readonly Pick<SortedRun, "segments">[]): Map<string, number> {
  const files = new Map<string, number>();
  for (const run of runs)
    for (const { file, fileBytes } of run.segments) files.set(file, fileBytes);
  return files;
}

export function sumOf(
  runs: readonly Pick<SortedRun, "segments">[],
  field: "bytes" | "rows" | "tombstones",
): number {
  let sum = 0;
  for (const run of runs) for (const sstable of run.segments) sum += sstable[field];
  return sum;
}

export function garbageOf(runs: readonly SortedRun[]): number {
  return Math.min(
    sumOf(runs, "bytes"),
    runs.reduce((sum, run) => sum + run.garbageBytes, 0),
  );
}
