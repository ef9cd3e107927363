// The rows that one batch has for one table, as numbers and slabs of bytes. A batch lives through several collections of
// the young heap, and three objects a row would make those the longest pauses of a member.

import { type Steps, sortNumbersInSteps } from "../../base/async/steps.ts";
import { compareRanges, copyRange, emptyBytes, sharedBytes } from "../../base/bytes.ts";
import type { Row } from "./row.ts";

export interface RowSlot extends Row {
  /** About the length of the value that the key had; -1 where the writer does not know. */
  replacedBytes: number;
}

/** A row's numbers. Its value follows the key in the slab, or is a whole source of its own. */
const Column = { slab: 0, start: 1, keyLength: 2, valueSource: 3, valueLength: 4, replaced: 5 };
const columns = 6;
const maxCopiedValueBytes = 256;
const maxSlabBytes = 64 * 1024;
/** So many bytes make a number that is exact. */
const rankBytes = 6;
const looksPerStep = 4096;

export class BatchRows {
  count = 0;
  #numbers = new Int32Array(2 * columns);
  readonly #sources: Uint8Array[] = [emptyBytes];
  #slab = 0;
  #used = 0;
  #isInOrder = true;
  /** What all keys begin with. */
  #commonBytes = 0;

  /** Copies all but a long value. No value makes a tombstone. */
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
    this.#isInOrder &&= row === 0 || this.#compare(row - 1, row) < 0;
    const most = row === 0 ? key.length : Math.min(key.length, this.#commonBytes);
    this.#commonBytes = sharedBytes(this.#slabOf(0), 0, key, 0, most);
  }

  /** Rows count in the order in which they were added. */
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

  /** Of each key the last row. Most comparisons are decided by a number: the bytes after what all keys begin with. */
  *inKeyOrder(): Steps<ArrayLike<number>> {
    const rows = new Int32Array(this.count);
    for (let row = 0; row < this.count; row++) rows[row] = row;
    if (this.#isInOrder) return rows;
    const ranks = new Float64Array(this.count);
    for (let row = 0; row < this.count; row++) {
      ranks[row] = this.#rankOf(row);
      if ((row + 1) % looksPerStep === 0) yield;
    }
    const compare = (a: number, b: number): number => {
      if (ranks[a] === ranks[b]) return this.#compare(a, b);
      return (ranks[a] as number) < (ranks[b] as number) ? -1 : 1;
    };
    const order = yield* sortNumbersInSteps(rows, compare);
    let kept = 0;
    for (let next = 1; next <= order.length; next++) {
      const row = order[next - 1] as number;
      if (next === order.length || compare(row, order[next] as number) !== 0) order[kept++] = row;
      if (next % looksPerStep === 0) yield;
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

  #compare(a: number, b: number): number {
    const aStart = this.#number(a, Column.start);
    const bStart = this.#number(b, Column.start);
    const aEnd = aStart + this.#number(a, Column.keyLength);
    const bEnd = bStart + this.#number(b, Column.keyLength);
    return compareRanges(this.#slabOf(a), aStart, aEnd, this.#slabOf(b), bStart, bEnd);
  }

  #slabOf(row: number): Uint8Array {
    return this.#sources[this.#number(row, Column.slab)] as Uint8Array;
  }

  #number(row: number, column: number): number {
    return this.#numbers[row * columns + column] as number;
  }

  /** Room for one more row; returns its slab. */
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
