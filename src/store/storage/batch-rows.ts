// Stores one table's rows of a write batch in an Int32Array and a few byte slabs. A batch survives
// several young-generation garbage collections, and three objects per row would make those
// collections a member's longest pauses.

import { type Steps, sortNumbersInSteps } from "../../base/async/steps.ts";
import { compareRanges, copyRange, emptyBytes, sharedBytes } from "../../base/bytes.ts";
import type { Row } from "./row.ts";

export interface RowSlot extends Row {
  /** Approximate length of the key's previous value, or -1 if the writer does not know it. */
  replacedBytes: number;
}

/**
 * The integers stored for each row. A short value follows its key in the slab, and a long value has
 * its own entry in `#sources`.
 */
const Column = { slab: 0, start: 1, keyLength: 2, valueSource: 3, valueLength: 4, replaced: 5 };
const columns = 6;
const maxCopiedValueBytes = 256;
const maxSlabBytes = 64 * 1024;
/** Number of key bytes in a row's sort rank. Six bytes fit in a double exactly. */
const rankBytes = 6;
const rowsPerStep = 512;

export class BatchRows {
  count = 0;
  #numbers = new Int32Array(2 * columns);
  readonly #sources: Uint8Array[] = [emptyBytes];
  #slab = 0;
  #used = 0;
  #isSorted = true;
  /** Length of the prefix that all keys share. */
  #commonBytes = 0;

  /**
   * Adds a row, or a tombstone if `value` is undefined. Copies the key and a short value, but keeps
   * a reference to a long value.
   */
  add(key: Uint8Array, value: Uint8Array | undefined, replacedBytes: number): void {
    const isLong = value !== undefined && value.length > maxCopiedValueBytes;
    const copied = value && !isLong ? value : emptyBytes;
    const slab = this.#reserve(key.length + copied.length);
    const row = this.count++;
    const numbers = this.#numbers;
    const at = row * columns;
    numbers[at + Column.slab] = this.#slab;
    numbers[at + Column.start] = this.#used;
    numbers[at + Column.keyLength] = key.length;
    numbers[at + Column.valueSource] = isLong ? this.#sources.push(value) - 1 : this.#slab;
    numbers[at + Column.valueLength] = value ? value.length : -1;
    numbers[at + Column.replaced] = replacedBytes;
    this.#used = copyRange(key, 0, key.length, slab, this.#used);
    this.#used = copyRange(copied, 0, copied.length, slab, this.#used);
    this.#isSorted &&= row === 0 || this.#compare(row - 1, row, 0) < 0;
    const maxShared = row === 0 ? key.length : Math.min(key.length, this.#commonBytes);
    this.#commonBytes = sharedBytes(this.#slabOf(0), 0, key, 0, maxShared);
  }

  /** Reads a row into `slot`. Rows are numbered in insertion order. */
  read(row: number, slot: RowSlot): void {
    const slab = this.#slabOf(row);
    const start = this.#number(row, Column.start);
    const keyEnd = start + this.#number(row, Column.keyLength);
    const valueLength = this.#number(row, Column.valueLength);
    slot.keyLength = copyRange(slab, start, keyEnd, slot.key, 0);
    slot.source = this.#sources[this.#number(row, Column.valueSource)] as Uint8Array;
    slot.valueStart = slot.source === slab ? keyEnd : 0;
    slot.valueEnd = slot.valueStart + Math.max(0, valueLength);
    slot.isTombstone = valueLength < 0;
    slot.replacedBytes = this.#number(row, Column.replaced);
  }

  /**
   * Returns the row numbers in key order, keeping only the last row of each key. Most comparisons
   * need only the rank, a number made from the key bytes that follow the common prefix.
   */
  *inKeyOrder(): Steps<ArrayLike<number>> {
    const rows = new Int32Array(this.count);
    for (let row = 0; row < this.count; row++) rows[row] = row;
    if (this.#isSorted) return rows;
    const ranks = new Float64Array(this.count);
    for (let row = 0; row < this.count; row++) {
      ranks[row] = this.#rankOf(row);
      if ((row + 1) % rowsPerStep === 0) yield;
    }
    const compare = (a: number, b: number): number => {
      if (ranks[a] === ranks[b]) return this.#compare(a, b, this.#commonBytes);
      return (ranks[a] as number) < (ranks[b] as number) ? -1 : 1;
    };
    const order = yield* sortNumbersInSteps(rows, compare);
    let kept = 0;
    for (let next = 1; next <= order.length; next++) {
      const row = order[next - 1] as number;
      if (next === order.length || compare(row, order[next] as number) !== 0) order[kept++] = row;
      if (next % rowsPerStep === 0) yield;
    }
    return order.subarray(0, kept);
  }

  #rankOf(row: number): number {
    const slab = this.#slabOf(row);
    const start = this.#number(row, Column.start);
    const length = this.#number(row, Column.keyLength);
    let rank = 0;
    for (let at = this.#commonBytes; at < this.#commonBytes + rankBytes; at++) {
      rank = rank * 256 + (at < length ? (slab[start + at] as number) : 0);
    }
    return rank;
  }

  /** Compares the keys of two rows, whose first `from` bytes are known to be equal. */
  #compare(a: number, b: number, from: number): number {
    const aStart = this.#number(a, Column.start);
    const bStart = this.#number(b, Column.start);
    const aEnd = aStart + this.#number(a, Column.keyLength);
    const bEnd = bStart + this.#number(b, Column.keyLength);
    return compareRanges(
      this.#slabOf(a),
      aStart + from,
      aEnd,
      this.#slabOf(b),
      bStart + from,
      bEnd,
    );
  }

  #slabOf(row: number): Uint8Array {
    return this.#sources[this.#number(row, Column.slab)] as Uint8Array;
  }

  #number(row: number, column: number): number {
    return this.#numbers[row * columns + column] as number;
  }

  /** Makes space for one more row and returns the slab to write it to. */
  #reserve(bytes: number): Uint8Array {
    if (this.count * columns === this.#numbers.length) {
      const larger = new Int32Array(2 * this.#numbers.length);
      larger.set(this.#numbers);
      this.#numbers = larger;
    }
    const slab = this.#sources[this.#slab] as Uint8Array;
    if (this.#used + bytes <= slab.length) return slab;
    const next = Buffer.allocUnsafe(bytes + Math.min(maxSlabBytes, 4 * slab.length));
    this.#slab = this.#sources.push(next) - 1;
    this.#used = 0;
    return next;
  }
}
