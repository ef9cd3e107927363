// Builds and reads a block of sorted rows. A block holds the rows, the offset of each row (2 bytes
// each) and the row count (2 bytes).
//
// A row starts with three varints: the number of bytes that its key shares with the block's first
// key, the length of the rest of the key, and the value's length + 1 (0 for a tombstone). The rest
// of the key and the value follow.
//
// Keys are prefix-compressed against the block's first key instead of the previous key, so each row
// can be decoded independently. That allows binary search, and makes a reverse scan as cheap as a
// forward scan.

import { compareRanges, copyRange, emptyBytes, sharedBytes } from "../../../../base/bytes.ts";
import { writeVarint } from "../../../../base/encoding/varint.ts";
import type { Row } from "../../row.ts";
import { blockChecksumBytes, blockHeaderBytes } from "./block.ts";

/**
 * Maximum bytes for a row's three varints and its offset, plus the block's row count and checksum.
 */
const maxRowOverheadBytes = 2 + 2 + 5 + 2 + 2 + blockChecksumBytes;

export class RowBlockBuilder {
  bytes: Buffer = emptyBytes;
  count = 0;
  readonly #starts: number[] = [];
  #at = blockHeaderBytes;
  #firstStart = 0;
  #firstLength = 0;

  /** Returns an upper bound on the block's size after adding this row. */
  bytesWith({ keyLength, valueStart, valueEnd }: Row): number {
    return this.#at + 2 * this.count + keyLength + valueEnd - valueStart + maxRowOverheadBytes;
  }

  /** Appends a row. Its key must be greater than all previous keys. */
  add(row: Row): void {
    const { key, keyLength, source, valueStart, valueEnd } = row;
    const bytes = this.#reserve(this.bytesWith(row));
    const shared = sharedBytes(
      bytes,
      this.#firstStart,
      key,
      0,
      Math.min(this.#firstLength, keyLength),
    );
    this.#starts[this.count++] = this.#at;
    let at = writeVarint(bytes, this.#at, shared);
    at = writeVarint(bytes, at, keyLength - shared);
    at = writeVarint(bytes, at, row.isTombstone ? 0 : valueEnd - valueStart + 1);
    if (this.count === 1) {
      this.#firstStart = at;
      this.#firstLength = keyLength;
    }
    at = copyRange(key, shared, keyLength, bytes, at);
    this.#at = copyRange(source, valueStart, valueEnd, bytes, at);
  }

  /**
   * Completes the block in `bytes` and returns its length. The caller still has to seal it. The
   * next row starts a new block.
   */
  finish(): number {
    const { bytes, count } = this;
    let at = this.#at;
    this.#starts[count] = count;
    for (let i = 0; i <= count; i++) {
      const number = this.#starts[i] as number;
      bytes[at++] = number >>> 8;
      bytes[at++] = number;
    }
    this.count = 0;
    this.#at = blockHeaderBytes;
    this.#firstLength = 0;
    return at + blockChecksumBytes;
  }

  #reserve(length: number): Buffer {
    if (length > this.bytes.length) {
      const larger = Buffer.allocUnsafe(Math.max(length, 2 * this.bytes.length, 512));
      this.bytes.copy(larger, 0, 0, this.#at);
      this.bytes = larger;
    }
    return this.bytes;
  }
}

/**
 * A reusable reader for blocks of rows. It does no validation, so the block's checksum must already
 * have been verified.
 */
export class RowBlock {
  bytes: Buffer = emptyBytes;
  count = 0;
  valueStart = 0;
  valueEnd = 0;
  isTombstone = false;
  /**
   * Whether the last `search` found exactly its key. If so, the reader is positioned on that row.
   */
  isExact = false;
  /** A sink for `#prefetch`, with no meaning. V8 eliminates a load whose result is unused. */
  prefetched = 0;
  #start = 0;
  #offsetsStart = 0;
  #firstStart = 0;
  #firstLength = 0;
  #shared = 0;
  /** The read position. After `goTo`, this is the offset of the unshared part of the key. */
  #at = 0;

  /** Opens the block at bytes[start, start + length). */
  open(bytes: Buffer, length: number, start = 0): this {
    const countAt = start + length - blockChecksumBytes - 2;
    this.bytes = bytes;
    this.#start = start;
    this.prefetched = bytes[start] as number;
    this.count = this.#uint16(countAt);
    this.#offsetsStart = countAt - 2 * this.count;
    this.goTo(0);
    this.#firstStart = this.#at;
    this.#firstLength = this.valueStart - this.#at;
    return this;
  }

  goTo(index: number): void {
    this.#at = this.#startOf(index);
    this.#shared = this.#readVarint();
    const restLength = this.#readVarint();
    const valueTag = this.#readVarint();
    this.isTombstone = valueTag === 0;
    this.valueStart = this.#at + restLength;
    this.valueEnd = this.valueStart + Math.max(0, valueTag - 1);
  }

  /**
   * Returns whether the current row ends within the first `length` bytes, and has a key of 1 to
   * `maxKeyBytes` bytes. Only a block that Portal did not write can fail this.
   */
  isRowInBounds(length: number, maxKeyBytes: number): boolean {
    const restLength = this.valueStart - this.#at;
    const keyLength = this.#shared + restLength;
    const isKeyValid = this.#shared >= 0 && this.#shared <= this.#firstLength && restLength >= 0;
    return isKeyValid && keyLength > 0 && keyLength <= maxKeyBytes && this.valueEnd <= length;
  }

  /** Copies the current row's key to `target` and returns its length. */
  copyKey(target: Uint8Array): number {
    copyRange(this.bytes, this.#firstStart, this.#firstStart + this.#shared, target, 0);
    return copyRange(this.bytes, this.#at, this.valueStart, target, this.#shared);
  }

  /** Returns the index of the first row at or above `key`, or `count` if there is none. */
  search(key: Uint8Array): number {
    const { bytes } = this;
    const common = sharedBytes(
      bytes,
      this.#firstStart,
      key,
      0,
      Math.min(this.#firstLength, key.length),
    );
    let low = 0;
    let high = this.count;
    this.isExact = false;
    // Compare with the first row first. If `key` is above it, a row that shares more bytes with the
    // first key than `key` does is below `key`, and a row that shares fewer is above it.
    for (let index = 0, probes = 0; low < high; index = (low + high) >>> 1, probes++) {
      if (probes % 3 === 1 && high - low > 3) this.#prefetch(low, high);
      this.goTo(index);
      const order =
        index === 0 || this.#shared === common
          ? compareRanges(
              bytes,
              this.#at + common - this.#shared,
              this.valueStart,
              key,
              common,
              key.length,
            )
          : common - this.#shared;
      if (order === 0) {
        this.isExact = true;
        return index;
      }
      if (order < 0) low = index + 1;
      else high = index;
    }
    return low;
  }

  /**
   * Loads the rows that the next three steps of a binary search can reach into the CPU cache. These
   * loads overlap, whereas each step would wait for its own.
   */
  #prefetch(low: number, high: number): void {
    let sum = 0;
    for (let eighth = 1; eighth < 8; eighth++)
      sum |= this.bytes[this.#startOf(low + (((high - low) * eighth) >> 3))] as number;
    this.prefetched = sum;
  }

  #startOf(index: number): number {
    return this.#start + this.#uint16(this.#offsetsStart + 2 * index);
  }

  #readVarint(): number {
    let byte = this.bytes[this.#at++] as number;
    let value = byte & 0x7f;
    for (let shift = 7; byte >= 0x80; shift += 7) {
      byte = this.bytes[this.#at++] as number;
      value |= (byte & 0x7f) << shift;
    }
    return value;
  }

  #uint16(at: number): number {
    return ((this.bytes[at] as number) << 8) | (this.bytes[at + 1] as number);
  }
}
