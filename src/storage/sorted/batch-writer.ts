// Writes the batch of one commit as one file, with a segment for each table that it touches. There is no table in
// memory and no log of its own: the store has gathered the batch, and the member's log has it. It works in slices.

import type { Clock } from "../../io/clock.ts";
import type { Disk } from "../../io/disk.ts";
import { Pace } from "../../io/pace.ts";
import { newRowSlot, type TableName, type WriteBatch } from "../backend.ts";
import type { BatchRows, RowSlot } from "../batch-rows.ts";
import { FileWriter } from "./format/file-writer.ts";
import { SegmentWriter } from "./format/segment-writer.ts";
import { type Segment, segmentOf, sumOf, versionOf } from "./format/version.ts";
import type { Edit, VersionSet } from "./version-set.ts";

/** A row's numbers, its place in the block's list, its bits in the filter. */
const rowOverheadBytes = 7;
/** A fraction of a millisecond each. */
const rowsPerStep = 128;
const bytesPerStep = 128 * 1024;

export class BatchWriter {
  readonly #blockBytes: number;
  readonly #versions: VersionSet;
  readonly #file: FileWriter;
  readonly #clock: Clock;
  readonly #row = newRowSlot();
  #segments: SegmentWriter;

  constructor(
    blockBytes: number,
    { versions, disk, clock }: { versions: VersionSet; disk: Disk; clock: Clock },
  ) {
    this.#clock = clock;
    this.#blockBytes = blockBytes;
    this.#versions = versions;
    this.#file = new FileWriter(versions.folder, disk);
    this.#segments = new SegmentWriter(this.#file, blockBytes);
  }

  /** For `VersionSet.change`. One at a time. */
  async write(batch: WriteBatch, number: number): Promise<Edit> {
    if (batch.rows === 0) return (version) => version;
    const file = this.#file;
    const written = new Map<
      TableName,
      { facts: Omit<Segment, "fileBytes">; garbageBytes: number }
    >();
    const pace = new Pace(this.#clock);
    file.begin(`${number}-0`);
    try {
      for (const [table, rows] of batch.tables) {
        const order = await pace.run(rows.inKeyOrder());
        const runs = this.#versions.current[table];
        const garbage = {
          bytes: 0,
          averageBytes: sumOf(runs, "bytes") / Math.max(1, sumOf(runs, "rows")),
        };
        for (let at = 0; at < order.length; at = this.#addSome(rows, order, at, garbage)) {
          // A write takes a turn of the event loop. On a busy member turns and slices are long, so writes are too.
          if (file.isOverfull || (file.isFull && pace.isSliceOver)) await file.drain();
          else if (at > 0) await pace.rest();
        }
        written.set(table, {
          facts: this.#segments.finish(),
          garbageBytes: Math.ceil(garbage.bytes),
        });
      }
      this.#versions.files.add(file.name, file.offset, await file.finish());
    } catch (error) {
      this.#segments = new SegmentWriter(file, this.#blockBytes);
      await file.abandon();
      throw error;
    }
    const fileBytes = file.offset;
    return (version) =>
      versionOf((table) => {
        const { facts, garbageBytes = 0 } = written.get(table) ?? {};
        if (facts === undefined) return version[table];
        return [
          { segments: [segmentOf(facts, fileBytes)], isFresh: true, garbageBytes },
          ...version[table],
        ];
      });
  }

  /** One step; returns where to go on. */
  #addSome(
    rows: BatchRows,
    order: ArrayLike<number>,
    from: number,
    garbage: { bytes: number; readonly averageBytes: number },
  ): number {
    const row = this.#row;
    let at = from;
    const end = Math.min(order.length, from + rowsPerStep);
    const endOffset = this.#file.offset + bytesPerStep;
    while (at < end && this.#file.offset < endOffset) {
      rows.read(order[at++] as number, row);
      this.#segments.add(row);
      garbage.bytes += garbageOf(row, garbage.averageBytes);
    }
    return at;
  }
}

/** Looking each old row up would cost more than the commit: the batch tells, or a deleted one is taken for average. */
function garbageOf(
  { keyLength, isTombstone, replacedBytes }: RowSlot,
  averageBytes: number,
): number {
  const keyBytes = Math.min(averageBytes, keyLength + rowOverheadBytes);
  if (replacedBytes >= 0) return replacedBytes + (isTombstone ? 2 : 1) * keyBytes;
  return isTombstone ? keyBytes + averageBytes : 0;
}
