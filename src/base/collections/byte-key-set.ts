// A set of byte strings that numbers them in insertion order and can sort them. It lives in typed
// arrays, because a string and a Map entry for each key cost more in garbage collection and CPU
// cache misses than the lookups themselves. The caller limits its size.

import { assert } from "../assert.ts";
import { StepCounter, type Steps } from "../async/steps.ts";
import { compareRanges, copyRange, emptyBytes } from "../bytes.ts";
import { updateCrc32c } from "../encoding/crc32c.ts";
import { mixBits } from "../text/hash-text.ts";

const maxChainKeys = 256;
const maxInsertionSortKeys = 16;
/** Longer ranges are faster to compare natively. */
const maxShortBytes = 128;
const keysPerStep = 8192;
/** A digit is a byte plus 1, or 0 beyond the end of the key. */
const radix = 257;

/** The keys at order[from, to), which share their first `depth` bytes. */
interface Bucket {
  readonly from: number;
  readonly to: number;
  readonly depth: number;
}

export class ByteKeySet {
  size = 0;
  /** Key n is at bytes[startOf(n), startOf(n + 1)). */
  bytes: Buffer = emptyBytes;
  /**
   * Whether so many keys have the same hash that lookups are slow. The hash is not secret, so a
   * caller with untrusted keys should clear the set when this is true.
   */
  isCrowded = false;
  readonly #starts: Int32Array;
  readonly #hashes: Int32Array;
  /** The first key of each hash chain, and each key's successor. A chain ends with -1. */
  readonly #heads: Int32Array;
  readonly #next: Int32Array;

  constructor(maxKeys: number) {
    this.#starts = new Int32Array(maxKeys + 1);
    this.#hashes = new Int32Array(maxKeys);
    this.#next = new Int32Array(maxKeys);
    this.#heads = new Int32Array(2 ** Math.ceil(Math.log2(maxKeys))).fill(-1);
  }

  startOf(key: number): number {
    return this.#starts[key] as number;
  }

  /** Returns the number of the key at source[start, end), and adds a copy of it if it is new. */
  add(source: Buffer, start: number, end: number): number {
    const hash = mixBits(updateCrc32c(0, source, start, end)) | 0;
    const chain = hash & (this.#heads.length - 1);
    const head = this.#heads[chain] as number;
    for (let key = head, seen = 0; key >= 0; key = this.#next[key] as number) {
      if (this.#hashes[key] === hash && this.#compare(key, 0, source, start, end) === 0) return key;
      if (++seen === maxChainKeys) this.isCrowded = true;
    }
    assert(this.size < this.#next.length, "the key set is full");
    const key = this.size++;
    const at = this.startOf(key);
    if (at + end - start > this.bytes.length) {
      const larger = Buffer.allocUnsafeSlow(2 * (at + end - start));
      larger.set(this.bytes);
      this.bytes = larger;
    }
    this.#starts[key + 1] = copyRange(source, start, end, this.bytes, at);
    this.#hashes[key] = hash;
    this.#next[key] = head;
    this.#heads[chain] = key;
    return key;
  }

  clear(): void {
    this.size = 0;
    this.isCrowded = false;
    this.#heads.fill(-1);
  }

  /** Returns the numbers of all keys in ascending key order, using an MSD radix sort. */
  *sorted(): Steps<Int32Array> {
    const order = new Int32Array(this.size);
    for (let key = 0; key < order.length; key++) order[key] = key;
    const scratch = new Int32Array(this.size);
    const counts = new Int32Array(radix);
    const pending: Bucket[] = [{ from: 0, to: this.size, depth: 0 }];
    const work = new StepCounter(keysPerStep);
    for (let bucket = pending.pop(); bucket; bucket = pending.pop()) {
      const keys = bucket.to - bucket.from;
      if (keys <= maxInsertionSortKeys) this.#insertionSort(order, bucket);
      else if (this.#sharesDigit(order, bucket))
        pending.push({ ...bucket, depth: bucket.depth + 1 });
      else this.#split(order, bucket, scratch, counts, pending);
      if (work.endsStep(keys + maxInsertionSortKeys)) yield;
    }
    return order;
  }

  /** The keys are distinct, so they cannot all have ended. */
  #sharesDigit(order: Int32Array, { from, to, depth }: Bucket): boolean {
    const first = this.#digit(order[from] as number, depth);
    for (let at = from + 1; at < to; at++)
      if (this.#digit(order[at] as number, depth) !== first) return false;
    return true;
  }

  /** Orders a bucket by its next digit, and adds the parts that need more sorting to `pending`. */
  #split(
    order: Int32Array,
    { from, to, depth }: Bucket,
    scratch: Int32Array,
    counts: Int32Array,
    pending: Bucket[],
  ): void {
    counts.fill(0);
    for (let at = from; at < to; at++) {
      const key = order[at] as number;
      scratch[at] = key;
      (counts[this.#digit(key, depth)] as number)++;
    }
    // Each count becomes the position of the next key with that digit.
    for (let digit = 0, at = from; at < to; digit++) {
      const count = counts[digit] as number;
      if (count > 1) pending.push({ from: at, to: at + count, depth: depth + 1 });
      counts[digit] = at;
      at += count;
    }
    for (let at = from; at < to; at++) {
      const key = scratch[at] as number;
      order[(counts[this.#digit(key, depth)] as number)++] = key;
    }
  }

  #insertionSort(order: Int32Array, { from, to, depth }: Bucket): void {
    for (let next = from + 1; next < to; next++) {
      const key = order[next] as number;
      const start = this.startOf(key) + depth;
      const end = this.startOf(key + 1);
      let at = next;
      for (; at > from; at--) {
        const before = order[at - 1] as number;
        if (this.#compare(before, depth, this.bytes, start, end) < 0) break;
        order[at] = before;
      }
      order[at] = key;
    }
  }

  #digit(key: number, depth: number): number {
    const at = this.startOf(key) + depth;
    return at < this.startOf(key + 1) ? (this.bytes[at] as number) + 1 : 0;
  }

  /** Compares a key, without its first `depth` bytes, with other[start, end). */
  #compare(key: number, depth: number, other: Buffer, start: number, end: number): number {
    const from = this.startOf(key) + depth;
    const to = this.startOf(key + 1);
    if (end - start > maxShortBytes) return this.bytes.compare(other, start, end, from, to);
    return compareRanges(this.bytes, from, to, other, start, end);
  }
}
