// Encoding helpers shared by the MVCC tables: revision keys, a varint reader, and an arena for rows
// that are waiting to be written.

import { asBuffer, readUint32, readUint64, writeUint32, writeUint64 } from "../../../base/bytes.ts";
import type { TableName } from "../../storage/backend.ts";

/**
 * The location of a change in history: its revision, and the revision that identifies its chunk.
 */
export interface Location {
  readonly main: number;
  readonly sub: number;
  readonly chunkMain: number;
  readonly chunkSub: number;
}

export type Revision = Pick<Location, "main" | "sub">;

/** The metadata of a live key, available without reading its value. */
export interface KeyMeta extends Location {
  /** Main revision at which the key was last created. */
  readonly create: number;
  readonly version: number;
  readonly lease: bigint;
}

/** A row that the next flush will write. */
export interface StagedRow {
  readonly table: TableName;
  readonly key: Buffer;
  /** The new value, or undefined to delete the row. */
  readonly value: Uint8Array | undefined;
}

/** Length of a chunk's key: an 8-byte main revision and a 4-byte sub-revision, both big-endian. */
export const revisionKeyBytes = 12;

export function writeRevisionKey(
  target: Uint8Array,
  at: number,
  main: number,
  sub: number,
): number {
  return writeUint32(target, writeUint64(target, at, main), sub);
}

export function revisionKey(main: number, sub: number): Buffer {
  const key = Buffer.allocUnsafe(revisionKeyBytes);
  writeRevisionKey(key, 0, main, sub);
  return key;
}

export function mainOfKey(key: Uint8Array, at = 0): number {
  return readUint64(key, at);
}

export function subOfKey(key: Uint8Array, at = 0): number {
  return readUint32(key, at + 8);
}

/**
 * Returns a negative number, 0 or a positive number if revision a is before, equal to or after
 * revision b.
 */
export function compareRevisions(aMain: number, aSub: number, bMain: number, bSub: number): number {
  return aMain === bMain ? aSub - bSub : aMain - bMain;
}

/** Reads consecutive varints from a row that Portal wrote. It does no validation. */
export class RowReader {
  source: Uint8Array;
  at: number;
  end: number;

  constructor(source: Uint8Array, at = 0, end = source.length) {
    this.source = source;
    this.at = at;
    this.end = end;
  }

  number(): number {
    const source = this.source;
    let byte = source[this.at++] as number;
    if (byte < 0x80) return byte;
    let value = byte & 0x7f;
    byte = source[this.at++] as number;
    value |= (byte & 0x7f) << 7;
    if (byte < 0x80) return value;
    byte = source[this.at++] as number;
    value |= (byte & 0x7f) << 14;
    if (byte < 0x80) return value;
    let scale = 0x20_0000;
    do {
      byte = source[this.at++] as number;
      value += (byte & 0x7f) * scale;
      scale *= 128;
    } while (byte >= 0x80);
    return value;
  }

  big(): bigint {
    let value = 0n;
    let shift = 0n;
    let byte: number;
    do {
      byte = this.source[this.at++] as number;
      value |= BigInt(byte & 0x7f) << shift;
      shift += 7n;
    } while (byte >= 0x80);
    return BigInt.asIntN(64, value);
  }

  text(bytes: number): string {
    const text = asBuffer(this.source).latin1Slice(this.at, this.at + bytes);
    this.at += bytes;
    return text;
  }
}

const blockBytes = 64 * 1024;

/** Allocates many small rows from a few large blocks, instead of one buffer per row. */
export class RowArena {
  #block: Buffer = Buffer.alloc(0);
  #used = 0;

  /** Returns a block that has `bytes` bytes free at `offset`. */
  reserve(bytes: number): Buffer {
    if (this.#block.length - this.#used < bytes) {
      this.#block = Buffer.allocUnsafeSlow(Math.max(blockBytes, bytes));
      this.#used = 0;
    }
    return this.#block;
  }

  get offset(): number {
    return this.#used;
  }

  /** Returns the row written from `offset` to `end`, and advances `offset` past it. */
  take(end: number): Buffer {
    const row = this.#block.subarray(this.#used, end);
    this.#used = end;
    return row;
  }

  text(latin1: string): Buffer {
    const block = this.reserve(latin1.length);
    block.latin1Write(latin1, this.#used, latin1.length);
    return this.take(this.#used + latin1.length);
  }
}
