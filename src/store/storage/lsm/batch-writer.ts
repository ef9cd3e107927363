// Writes one commit's batch as new SSTables, in time slices. This is the LSM tree's flush: the
// batch comes from mvcc's memtable, and the member's WAL has already made its changes durable.
//
// A small batch becomes one file with one SSTable for each table that it touches. Megabytes of
// history get a file of their own. A large batch is split into SSTables and files of the size that
// compactions produce, because file offsets have 32 bits and an SSTable's Bloom filter is built in
// memory.
//
// A table's rows extend one sorted run for as long as they ascend. A part of the batch that starts
// at or below the previous key starts a newer run. All files enter the manifest in one edit, so the
// commit is still atomic.

import { compareRanges } from "../../../base/bytes.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { TimeSlicer } from "../../../io/time/time-slicer.ts";
import { newRowSlot, type TableName, type WriteBatch } from "../backend.ts";
import type { BatchRows, RowSlot } from "../batch-rows.ts";
import { FileWriter } from "./format/file-writer.ts";
import { SSTableWriter } from "./format/sstable-writer.ts";
import { type SortedRun, type SSTable, sstableOf, sumOf, versionOf } from "./format/version.ts";
import { minMovedBytes, type Tuning } from "./tuning.ts";
import type { Edit, VersionSet } from "./version-set.ts";

/**
 * Approximate bytes that a row takes besides its key and value: three varints, its offset in the
 * block and its Bloom filter bits.
 */
const rowOverheadBytes = 7;
/** Limits on one step of writing, which keep it to a fraction of a millisecond. */
const rowsPerStep = 64;
const bytesPerStep = 128 * 1024;

/** A sorted run that is being written. */
interface PendingRun {
  readonly table: TableName;
  readonly segments: Omit<SSTable, "fileBytes">[];
  /** The average size of the table's existing rows. */
  readonly averageBytes: number;
  garbageBytes: number;
}

export class BatchWriter {
  #tuning: Tuning;
  readonly #versions: VersionSet;
  readonly #file: FileWriter;
  readonly #clock: Clock;
  /** The row that was written last. */
  readonly #row = newRowSlot();
  readonly #firstRow = newRowSlot();
  #sstables: SSTableWriter;
  /** The runs of the current commit, oldest first. Rows are added to the last one. */
  #runs: PendingRun[] = [];
  /** The sizes of the current commit's finished files. */
  #fileBytes = new Map<string, number>();

  constructor(
    tuning: Tuning,
    { versions, disk, clock }: { versions: VersionSet; disk: Disk; clock: Clock },
  ) {
    this.#clock = clock;
    this.#tuning = tuning;
    this.#versions = versions;
    this.#file = new FileWriter(versions.folder, disk);
    this.#sstables = new SSTableWriter(this.#file, tuning.blockBytes);
  }

  /**
   * Writes the batch to files named after `number`, and returns the edit for `VersionSet.change`.
   * Calls must not overlap.
   */
  async write(batch: WriteBatch, number: number, tuning = this.#tuning): Promise<Edit> {
    this.#tuning = tuning;
    const pace = batch.pace ?? new TimeSlicer(this.#clock);
    this.#runs = [];
    this.#fileBytes = new Map();
    this.#file.begin(`${number}-0`, tuning.writeBytes);
    try {
      for (const part of batch.parts()) {
        if (part !== batch) await pace.rest();
        for (const [table, rows] of part.tables) {
          await this.#writeRows(table, rows, number, pace);
          if (part === batch && this.#isMovable(table)) await this.#endFile(number);
        }
      }
      await this.#endFile(number);
    } catch (error) {
      this.#sstables = new SSTableWriter(this.#file, this.#tuning.blockBytes);
      await this.#file.abandon();
      throw error;
    }
    const written = this.#runs
      .reverse()
      .map((pending) => ({ table: pending.table, run: this.#runOf(pending) }));
    if (written.length === 0) return (version) => version;
    return (version) =>
      versionOf((table) => {
        const runs = written.filter((one) => one.table === table).map(({ run }) => run);
        return runs.length === 0 ? version[table] : [...runs, ...version[table]];
      });
  }

  async #writeRows(
    table: TableName,
    rows: BatchRows,
    number: number,
    pace: TimeSlicer,
  ): Promise<void> {
    const file = this.#file;
    const order = await pace.run(rows.inKeyOrder());
    rows.read(order[0] as number, this.#firstRow);
    const run = this.#runFor(table, this.#firstRow);
    for (let at = 0; at < order.length; at = this.#writeStep(rows, order, at, run)) {
      if (this.#isFileFull) await this.#endFile(number);
      // Each write costs a turn of the event loop. Turns are long on a busy member, so the writer
      // fills its slice first and issues fewer, larger writes.
      else if (file.isOverfull || (file.isFull && pace.isSliceOver)) await file.drain();
      if (at > 0) await pace.rest();
    }
  }

  /** The run for ascending rows that begin with `first`: the open run if they continue it, otherwise a new one. */
  #runFor(table: TableName, first: RowSlot): PendingRun {
    const open = this.#runs.at(-1);
    const last = this.#row;
    if (
      open?.table === table &&
      compareRanges(last.key, 0, last.keyLength, first.key, 0, first.keyLength) < 0
    ) {
      return open;
    }
    this.#endSSTable();
    const existing = this.#versions.current[table];
    const averageBytes = sumOf(existing, "bytes") / Math.max(1, sumOf(existing, "rows"));
    const run = { table, segments: [], averageBytes, garbageBytes: 0 };
    this.#runs.push(run);
    return run;
  }

  /** Writes one step's worth of rows and returns the next position in `order`. */
  #writeStep(rows: BatchRows, order: ArrayLike<number>, from: number, run: PendingRun): number {
    const row = this.#row;
    let at = from;
    const end = Math.min(order.length, from + rowsPerStep);
    const endOffset = this.#file.offset + bytesPerStep;
    while (at < end && this.#file.offset < endOffset) {
      rows.read(order[at++] as number, row);
      this.#sstables.add(row);
      run.garbageBytes += garbageOf(row, run.averageBytes);
    }
    return at;
  }

  get #isFileFull(): boolean {
    const { targetFileBytes, maxSSTableRows } = this.#tuning;
    return this.#sstables.rows >= maxSSTableRows || this.#file.offset >= targetFileBytes;
  }

  /**
   * Returns whether the file ends with enough history for compactions to move it without rewriting
   * it. They do so only if no other table takes much of the file.
   */
  #isMovable(table: TableName): boolean {
    return table === "history" && this.#file.offset >= minMovedBytes(this.#tuning);
  }

  #endSSTable(): void {
    if (this.#sstables.rows > 0) this.#runs.at(-1)?.segments.push(this.#sstables.finish());
  }

  async #endFile(number: number): Promise<void> {
    const file = this.#file;
    this.#endSSTable();
    if (file.offset === 0) return;
    this.#versions.files.add(file.name, file.offset, await file.finish());
    this.#fileBytes.set(file.name, file.offset);
    file.begin(`${number}-${this.#fileBytes.size}`);
  }

  #runOf({ segments, garbageBytes }: PendingRun): SortedRun {
    return {
      segments: segments.map((metadata) =>
        sstableOf(metadata, this.#fileBytes.get(metadata.file) as number),
      ),
      isFresh: true,
      garbageBytes: Math.ceil(garbageBytes),
    };
  }
}

/**
 * Estimates the bytes that a row makes obsolete. Looking up the old row would cost more than the
 * commit itself, so this relies on the batch's `replacedBytes`. Without that hint, a deleted row is
 * assumed to have the average size.
 */
function garbageOf(
  { keyLength, isTombstone, replacedBytes }: RowSlot,
  averageBytes: number,
): number {
  const keyBytes = Math.min(averageBytes, keyLength + rowOverheadBytes);
  if (replacedBytes >= 0) return replacedBytes + (isTombstone ? 2 : 1) * keyBytes;
  return isTombstone ? keyBytes + averageBytes : 0;
}
