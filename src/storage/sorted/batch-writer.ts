// Writes the batch of one commit as one file, with a segment for each table that it touches. There is no table in
// memory and no log of its own: the store has gathered the batch, and the member's log has it. It works in slices.

import { compareRanges, emptyBytes } from "../../base/bytes.ts";
import { type Steps, sortInSteps } from "../../base/steps.ts";
import type { Clock } from "../../io/clock.ts";
import type { Disk } from "../../io/disk.ts";
import { Pace } from "../../io/pace.ts";
import type { TableName, WriteBatch, WriteOperation } from "../backend.ts";
import { FileWriter } from "./format/file-writer.ts";
import { SegmentWriter } from "./format/segment-writer.ts";
import { type Run, type Segment, segmentOf, sumOf, versionOf } from "./format/version.ts";
import { compareKeys } from "./read/run-cursor.ts";
import type { Edit, VersionSet } from "./version-set.ts";

/** A row's numbers, its place in the block's list, its bits in the filter. */
const rowOverheadBytes = 7;
/** So many bytes make a number that is exact. */
const rankBytes = 6;
/** A fraction of a millisecond each. */
const rowsPerStep = 512;
const looksPerStep = 4096;

export class BatchWriter {
  readonly #blockBytes: number;
  readonly #versions: VersionSet;
  readonly #file: FileWriter;
  readonly #clock: Clock;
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
    if (batch.operations.length === 0) return (version) => version;
    const file = this.#file;
    const written = new Map<
      TableName,
      { facts: Omit<Segment, "fileBytes">; garbageBytes: number }
    >();
    const pace = new Pace(this.#clock);
    file.begin(`${number}-0`, batch.bytes);
    try {
      for (const [table, given] of await pace.run(byTable(batch.operations))) {
        const operations = await pace.run(inKeyOrder(given));
        for (let at = 0; at < operations.length; at = this.#addSome(operations, at)) {
          if (file.isFull) await file.drain();
          else if (at > 0) await pace.rest();
        }
        const garbageBytes = await pace.run(garbageOf(operations, this.#versions.current[table]));
        written.set(table, { facts: this.#segments.finish(), garbageBytes });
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

  /** One step, or until the file's buffer is full; returns where to go on. */
  #addSome(operations: readonly WriteOperation[], from: number): number {
    let at = from;
    const end = Math.min(operations.length, from + rowsPerStep);
    while (at < end && !this.#file.isFull) {
      const { key, value } = operations[at++] as WriteOperation;
      const source = value ?? emptyBytes;
      const isTombstone = value === undefined;
      this.#segments.add({
        key,
        keyLength: key.length,
        source,
        valueStart: 0,
        valueEnd: source.length,
        isTombstone,
      });
    }
    return at;
  }
}

function* visitInSteps<Item>(
  items: readonly Item[],
  visit: (item: Item, at: number) => void,
): Steps {
  for (let at = 0; at < items.length; at++) {
    visit(items[at] as Item, at);
    if ((at + 1) % looksPerStep === 0) yield;
  }
}

function* byTable(operations: readonly WriteOperation[]): Steps<Map<TableName, WriteOperation[]>> {
  const tables = new Map<TableName, WriteOperation[]>();
  yield* visitInSteps(operations, (operation) => {
    const list = tables.get(operation.table);
    if (list) list.push(operation);
    else tables.set(operation.table, [operation]);
  });
  return tables;
}

/** Of each key the last. Most comparisons are decided by a number: the bytes after what all keys begin with. */
function* inKeyOrder(operations: readonly WriteOperation[]): Steps<readonly WriteOperation[]> {
  const keyAt = (at: number) => (operations[at] as WriteOperation).key;
  const first = keyAt(0);
  let common = first.length;
  let isInOrder = true;
  yield* visitInSteps(operations, ({ key }, at) => {
    isInOrder &&= at === 0 || compareKeys(keyAt(at - 1), key) < 0;
    while (compareRanges(first, 0, common, key, 0, Math.min(common, key.length)) !== 0) common--;
  });
  if (isInOrder) return operations;
  const ranks = new Float64Array(operations.length);
  const places: number[] = [];
  yield* visitInSteps(operations, ({ key }, at) => {
    ranks[at] = rankOf(key, common);
    places.push(at);
  });
  const compare = (a: number, b: number): number => {
    if (ranks[a] === ranks[b]) return compareKeys(keyAt(a), keyAt(b));
    return (ranks[a] as number) < (ranks[b] as number) ? -1 : 1;
  };
  const order = yield* sortInSteps(places, compare);
  const sorted: WriteOperation[] = [];
  yield* visitInSteps(order, (place, at) => {
    const isLast = at === order.length - 1 || compare(place, order[at + 1] as number) !== 0;
    if (isLast) sorted.push(operations[place] as WriteOperation);
  });
  return sorted;
}

function rankOf(key: Uint8Array, from: number): number {
  let rank = 0;
  for (let at = from; at < from + rankBytes; at++)
    rank = rank * 256 + (at < key.length ? (key[at] as number) : 0);
  return rank;
}

/** Looking each old row up would cost more than the commit: the batch tells, or a deleted one is taken for average. */
function* garbageOf(operations: readonly WriteOperation[], runs: readonly Run[]): Steps<number> {
  const averageBytes = sumOf(runs, "bytes") / Math.max(1, sumOf(runs, "rows"));
  let bytes = 0;
  yield* visitInSteps(operations, ({ key, value, replacedBytes }) => {
    const keyBytes = Math.min(averageBytes, key.length + rowOverheadBytes);
    if (replacedBytes !== undefined) bytes += keyBytes + replacedBytes;
    if (value === undefined) bytes += keyBytes + (replacedBytes === undefined ? averageBytes : 0);
  });
  return Math.ceil(bytes);
}
