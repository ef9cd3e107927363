// The format of a history chunk, one row of the `history` table. A chunk holds consecutive changes,
// each with its revision, the location of the version that it replaced and its encoded KeyValue.
// Storing chunks instead of one row per revision makes a put cost a fraction of a row.
//
// A chunk's key is the revision of its first change. It keeps that key when compaction removes
// changes from it, so a Location stays valid for as long as its change exists.
//
// Each change is a header of varints followed by the KeyValue:
//
//     KeyValue length * 4 + tombstone * 2 + replaces
//     main - chunk's main, sub
//     if it replaces a version r: main - r.main, r.sub, r.main - r.chunkMain, r.chunkSub
//
// In the database, a chunk of small changes is stored in the denser format of packed-chunk.ts.

import { writeVarint } from "../../../base/encoding/varint.ts";
import { type Location, RowReader } from "./row-codec.ts";

/**
 * Maximum size of a chunk with more than one change. It fits in one SSTable block, so reading a
 * value takes one small read.
 */
export const maxChunkBytes = 4080;
/** Upper bound on the size of a change's header. */
export const maxChangeHeaderBytes = 64;

/** A complete chunk in memory, at slab[start, end). */
export interface Chunk {
  readonly main: number;
  readonly sub: number;
  readonly slab: Buffer;
  readonly start: number;
  readonly end: number;
  readonly changes: number;
}

const tombstoneFlag = 2;
const replacesFlag = 1;

export function writeChangeHeader(
  target: Uint8Array,
  at: number,
  chunkMain: number,
  main: number,
  sub: number,
  isTombstone: boolean,
  replaced: Location | undefined,
  keyValueBytes: number,
): number {
  const flags = (isTombstone ? tombstoneFlag : 0) + (replaced ? replacesFlag : 0);
  at = writeVarint(target, at, keyValueBytes * 4 + flags);
  at = writeVarint(target, at, main - chunkMain);
  at = writeVarint(target, at, sub);
  if (!replaced) return at;
  at = writeVarint(target, at, main - replaced.main);
  at = writeVarint(target, at, replaced.sub);
  at = writeVarint(target, at, replaced.main - replaced.chunkMain);
  return writeVarint(target, at, replaced.chunkSub);
}

/** A reusable forward cursor over the changes of one chunk. */
export class ChunkReader {
  readonly #reader = new RowReader(Buffer.alloc(0));
  #start = 0;
  chunkMain = 0;
  chunkSub = 0;
  main = 0;
  sub = 0;
  isTombstone = false;
  /**
   * Whether the change replaced or deleted a version. If so, the four `replaced` fields hold that
   * version's location.
   */
  replaces = false;
  replacedMain = 0;
  replacedSub = 0;
  replacedChunkMain = 0;
  replacedChunkSub = 0;
  entryStart = 0;
  keyValueStart = 0;
  keyValueEnd = 0;

  reset(source: Uint8Array, start: number, end: number, chunkMain: number, chunkSub: number): this {
    const reader = this.#reader;
    reader.source = source;
    reader.at = this.#start = start;
    reader.end = end;
    this.chunkMain = chunkMain;
    this.chunkSub = chunkSub;
    return this;
  }

  rewind(): this {
    this.#reader.at = this.#start;
    return this;
  }

  get source(): Uint8Array {
    return this.#reader.source;
  }

  next(): boolean {
    const reader = this.#reader;
    if (reader.at >= reader.end) return false;
    this.entryStart = reader.at;
    const head = reader.number();
    const flags = head % 4;
    this.isTombstone = (flags & tombstoneFlag) !== 0;
    this.replaces = (flags & replacesFlag) !== 0;
    this.main = this.chunkMain + reader.number();
    this.sub = reader.number();
    if (this.replaces) {
      this.replacedMain = this.main - reader.number();
      this.replacedSub = reader.number();
      this.replacedChunkMain = this.replacedMain - reader.number();
      this.replacedChunkSub = reader.number();
    }
    this.keyValueStart = reader.at;
    this.keyValueEnd = reader.at + (head - flags) / 4;
    reader.at = this.keyValueEnd;
    return true;
  }

  /**
   * Advances to the change with this revision. If there is none, stops at the end and returns
   * false.
   */
  find(main: number, sub: number): boolean {
    while (this.next()) if (this.main === main && this.sub === sub) return true;
    return false;
  }

  /** Returns the location of the version that the current change replaced. */
  replaced(): Location | undefined {
    if (!this.replaces) return undefined;
    return {
      main: this.replacedMain,
      sub: this.replacedSub,
      chunkMain: this.replacedChunkMain,
      chunkSub: this.replacedChunkSub,
    };
  }

  copyKeyValue(): Buffer {
    const copy = Buffer.allocUnsafe(this.keyValueEnd - this.keyValueStart);
    (this.source as Buffer).copy(copy, 0, this.keyValueStart, this.keyValueEnd);
    return copy;
  }
}
