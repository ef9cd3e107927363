// Does the work of an LSM compaction: merges sorted runs of a table into one run in new files. It
// needs only the database's directory, so it can run on any thread.
//
// A large SSTable that overlaps no other input is moved to the output without being rewritten. The
// `history` table grows only at its end, so its rows are rewritten just a few times however large
// it gets. MVCC compaction often deletes them before the second rewrite. spared-sstables.ts
// extends this to SSTables of which other inputs shadow only a few rows.

import type { Disk } from "../../../../io/disk/disk.ts";
import { rowKey } from "../../row.ts";
import { FileWriter } from "../format/file-writer.ts";
import { SSTableWriter } from "../format/sstable-writer.ts";
import { filesOf, type SortedRun, type SSTable, sstableOf, sumOf } from "../format/version.ts";
import { MergingIterator } from "../read/merging-iterator.ts";
import { OpenFiles } from "../read/open-files.ts";
import { compareKeys, RunCursor } from "../read/run-cursor.ts";
import { minMovedBytes, type Tuning } from "../tuning.ts";
import { arrangeRuns, chooseSpared, gapOf, type Sparing } from "./spared-sstables.ts";

export interface MergeInput {
  /** Adjacent runs of one table, newest first. */
  readonly runs: readonly SortedRun[];
  /**
   * Whether the runs include the table's oldest. Tombstones then have nothing left to shadow and
   * are dropped.
   */
  readonly isOldest: boolean;
  /** Without this, the output is a single run. */
  readonly sparing?: Sparing | undefined;
  /** Whether to finish soon, instead of also combining files of a medium size. */
  readonly isUrgent?: boolean;
}

/** The SSTables of each output run, newest run first. */
export type MergeOutput = SSTable[][];

export interface MergeJob {
  readonly folder: string;
  /** Prefix for the names of the output files: NUMBER-0, NUMBER-1 and so on. */
  readonly number: number;
  readonly inputs: readonly MergeInput[];
  /** The free space that the job must leave. By default, it is a share of the space at its start. */
  readonly spareBytes?: number | undefined;
  /** Shared memory in which the job publishes the total size of its output files. */
  readonly writtenBytes?: Float64Array;
  readonly tuning: Tuning;
}

export interface MergeDependencies {
  readonly disk: Pick<Disk, "open">;
  /**
   * Called after each slice of under a millisecond, with the bytes processed. It rejects to abort
   * the job.
   */
  throttle(bytes: number): Promise<void>;
  freeBytes(folder: string): number | Promise<number>;
}

const targetSSTableCount = 128;
/**
 * An SSTable is moved without rewriting only if the rest of its file, which becomes dead space, is
 * at most this share of the file.
 */
const maxDeadShare = 1 / 32;
/** Disk space that a compaction leaves free, enough for the next WAL segment and a few flushes. */
const maxSpareBytes = 128 * 1024 * 1024;
const sliceBytes = 128 * 1024;
const indexCacheBytes = 1024 * 1024;
/** The fixed CPU cost of a row, expressed as the number of bytes that take as long to copy. */
const rowWeightBytes = 100;

/**
 * Resolves to the output SSTables for each input. Their contents are durable, but their directory
 * entries are not yet. After a failure, the caller must remove any partial output.
 */
export async function mergeRuns(
  job: MergeJob,
  dependencies: MergeDependencies,
): Promise<MergeOutput[]> {
  const merge = new Merge(job, dependencies);
  try {
    const outputs: MergeOutput[] = [];
    for (const input of job.inputs) outputs.push(await merge.run(input));
    return outputs;
  } finally {
    await merge.close();
  }
}

/** Returns an upper bound on the bytes that the job has to rewrite. */
export function bytesToCopy({ inputs, tuning }: MergeJob): number {
  let bytes = 0;
  for (const input of inputs) {
    const segments = input.runs.toReversed().flatMap((run) => run.segments);
    const areDisjoint = segments.every(
      ({ firstKey }, at) =>
        at === 0 || compareKeys((segments[at - 1] as SSTable).lastKey, firstKey) < 0,
    );
    for (const one of segments)
      if (!areDisjoint || !isWorthMoving(one, input, tuning)) bytes += one.bytes;
  }
  return bytes;
}

export function isWorthMoving(sstable: SSTable, input: MergeInput, tuning: Tuning): boolean {
  if (sstable.bytes < sstable.fileBytes * (1 - maxDeadShare)) return false;
  if (input.isOldest && sstable.tombstones > 0) return false;
  const { targetFileBytes, maxSSTableRows } = tuning;
  // The size threshold grows with the input, to keep the number of files small.
  const wantedBytes = Math.min(
    targetFileBytes / 3,
    input.isUrgent ? 0 : sumOf(input.runs, "bytes") / targetSSTableCount,
  );
  return (
    sstable.bytes >= Math.max(minMovedBytes(tuning), wantedBytes) ||
    3 * sstable.rows >= maxSSTableRows
  );
}

function weightOf(row: RunCursor): number {
  return row.keyLength + row.valueEnd - row.valueStart + rowWeightBytes;
}

export class Merge {
  readonly #job: MergeJob;
  readonly #throttle: MergeDependencies["throttle"];
  readonly #files: OpenFiles;
  readonly #file: FileWriter;
  readonly #writer: SSTableWriter;
  readonly #freeBytes: MergeDependencies["freeBytes"];
  #spareBytes: number | undefined;
  #filesWritten = 0;
  #finishedBytes = 0;
  #spared: readonly SSTable[] = [];

  constructor(job: MergeJob, { disk, throttle: rest, freeBytes }: MergeDependencies) {
    const { folder, tuning } = job;
    this.#job = job;
    this.#throttle = rest;
    this.#freeBytes = freeBytes;
    this.#files = new OpenFiles({ folder, indexCacheBytes, dataCacheBytes: 0 }, disk);
    this.#file = new FileWriter(folder, disk);
    this.#writer = new SSTableWriter(this.#file, tuning.blockBytes);
    this.#file.begin(`${job.number}-0`, tuning.writeBytes);
  }

  async run(input: MergeInput): Promise<MergeOutput> {
    await this.#files.open(filesOf(input.runs));
    this.#spared = await this.#chooseSpared(input);
    const rows = new MergingIterator(1);
    for (const [age, { segments }] of input.runs.entries()) {
      const cursor = new RunCursor(this.#files);
      cursor.age = age;
      const rest = segments.filter((one) => !this.#spared.includes(one));
      if (cursor.seek(rest, 1, undefined)) rows.add(cursor);
    }
    const output: SSTable[] = [];
    for (let row = rows.row; row !== undefined; row = rows.row) {
      if (
        row.isAtSSTableEdge &&
        isWorthMoving(row.sstable, input, this.#job.tuning) &&
        rows.isSSTableDisjoint()
      ) {
        await this.#endFile(output);
        output.push(row.sstable);
        rows.skipSSTable();
        continue;
      }
      const gap = this.#gapOf(row);
      await this.#throttle(this.#copySlice(rows, input.isOldest && gap !== undefined, gap));
      if (this.#file.isFull) await this.#requireFreeSpace();
      if (this.#isFileFull || this.#gapOf(rows.row) !== gap) await this.#endFile(output);
      else if (this.#file.isFull) await this.#file.drain();
    }
    await this.#endFile(output);
    return arrangeRuns(this.#spared, output);
  }

  async close(): Promise<void> {
    await this.#file.abandon();
    await this.#files.close();
  }

  async #chooseSpared(input: MergeInput): Promise<SSTable[]> {
    const { runs, sparing, isOldest } = input;
    if (!sparing) return [];
    const cursor = new RunCursor(this.#files);
    // A medium file in the oldest run may have no neighbour to join, and would be copied every time.
    const isSettled = (run: SortedRun): boolean => isOldest && run === runs.at(-1);
    return chooseSpared(runs, sparing, {
      isLargeEnough: (one, run) =>
        isWorthMoving(one, isSettled(run) ? { ...input, isUrgent: true } : input, this.#job.tuning),
      countRows: async (newer, { firstKey, lastKey }) => {
        let [count, bytes] = [0, 0];
        for (const { segments } of newer) {
          let hasRow = cursor.seek(segments, 1, firstKey);
          for (; hasRow && compareKeys(rowKey(cursor), lastKey) <= 0; hasRow = cursor.next()) {
            count++;
            bytes += weightOf(cursor);
            if (bytes < sliceBytes) continue;
            await this.#throttle(bytes);
            bytes = 0;
          }
        }
        await this.#throttle(bytes);
        return count;
      },
    });
  }

  #gapOf(row: RunCursor | undefined): number | undefined {
    return row && this.#spared.length > 0 ? gapOf(this.#spared, rowKey(row)) : 0;
  }

  /**
   * Fails the compaction before it fills the disk and makes client writes fail. On a nearly full
   * disk it may use three quarters of the remaining space, because finishing frees more.
   */
  async #requireFreeSpace(): Promise<void> {
    // Every write of the output is preceded by this check.
    if (this.#job.writtenBytes) this.#job.writtenBytes[0] = this.#finishedBytes + this.#file.offset;
    const freeBytes = await this.#freeBytes(this.#job.folder);
    this.#spareBytes ??= this.#job.spareBytes ?? Math.min(maxSpareBytes, freeBytes / 4);
    // Root can still write when no space is reported, so a job that began that way continues.
    if (Math.max(0, freeBytes - this.#file.bufferedBytes) >= this.#spareBytes) return;
    throw Object.assign(new Error("LSM compaction would fill the disk"), { code: "ENOSPC" });
  }

  /**
   * Copies at least one row, and stops at the end of a slice, of the output file, of `gap` or of an
   * input SSTable. Returns the cost in bytes.
   */
  #copySlice(rows: MergingIterator, dropsTombstones: boolean, gap: number | undefined): number {
    let bytes = 0;
    let row = rows.row;
    while (row !== undefined && bytes < sliceBytes) {
      if (!(dropsTombstones && row.isTombstone)) this.#writer.add(row);
      bytes += weightOf(row);
      rows.next();
      row = rows.row;
      if (row?.isAtSSTableEdge || this.#isFileFull || this.#gapOf(row) !== gap) break;
    }
    return bytes;
  }

  get #isFileFull(): boolean {
    const { targetFileBytes, maxSSTableRows } = this.#job.tuning;
    return this.#writer.rows >= maxSSTableRows || this.#file.offset >= targetFileBytes;
  }

  async #endFile(output: SSTable[]): Promise<void> {
    if (this.#writer.rows === 0) return;
    output.push(sstableOf(this.#writer.finish(), this.#file.offset));
    await this.#requireFreeSpace();
    await (await this.#file.finish()).close();
    this.#finishedBytes += this.#file.offset;
    this.#file.begin(`${this.#job.number}-${++this.#filesWritten}`);
  }
}
