// An ordered set of (lease id, key) pairs, stored outside the V8 heap. A JavaScript Set holds at
// most 2^24 entries and takes about 100 bytes of heap for each key, while a lease may have any
// number of keys.
//
// The set is a sorted list of pages. A page holds up to 512 entries back to back in one Buffer, so
// the heap holds a few objects per page. An entry is the lease id (8 bytes) followed by the key,
// which makes the keys of one lease adjacent and puts them in byte order.
//
// Invariants: no page is empty, and all entries of a page are below those of the next page. A page
// that a snapshot refers to is never modified. The set replaces it with a copy first.

import { compareRanges, copyRange, writeLatin1, writeUint64Big } from "../../base/bytes.ts";
import { partitionPoint } from "../../base/collections/sorted-keys.ts";

const idBytes = 8;
const maxPageEntries = 512;
/** A page with more bytes is split, unless it has only one entry. */
const maxPageBytes = 64 * 1024;
const minPageBytes = 1024;

class Page {
  count = 0;
  isShared = false;
  bytes: Buffer;
  /** Entry i is bytes[offsets[i], offsets[i + 1]). */
  readonly offsets = new Uint32Array(maxPageEntries + 2);

  constructor(capacity: number) {
    this.bytes = Buffer.allocUnsafeSlow(Math.max(minPageBytes, capacity));
  }

  get usedBytes(): number {
    return this.#offset(this.count);
  }

  get lastKey(): string {
    return this.key(this.count - 1);
  }

  /** Compares entry `at` with probe[0, length). */
  compare(at: number, probe: Buffer, length: number): number {
    return compareRanges(this.bytes, this.#offset(at), this.#offset(at + 1), probe, 0, length);
  }

  /** Returns the position of the first entry at or above probe[0, length). */
  search(probe: Buffer, length: number): number {
    let [low, high] = [0, this.count];
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.compare(middle, probe, length) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  key(at: number): string {
    return this.bytes.latin1Slice(this.#offset(at) + idBytes, this.#offset(at + 1));
  }

  keys(from: number, to: number): string[] {
    const keys: string[] = [];
    for (let at = from; at < to; at++) keys.push(this.key(at));
    return keys;
  }

  insert(at: number, probe: Buffer, length: number): void {
    const { offsets, usedBytes } = this;
    if (usedBytes + length > this.bytes.length) {
      const larger = Buffer.allocUnsafeSlow(2 * usedBytes + length);
      this.bytes.copy(larger, 0, 0, usedBytes);
      this.bytes = larger;
    }
    const start = this.#offset(at);
    this.bytes.copyWithin(start + length, start, usedBytes);
    copyRange(probe, 0, length, this.bytes, start);
    for (let i = ++this.count; i > at; i--) offsets[i] = (offsets[i - 1] as number) + length;
  }

  remove(at: number): void {
    const { offsets } = this;
    const [start, end] = [this.#offset(at), this.#offset(at + 1)];
    this.bytes.copyWithin(start, end, this.usedBytes);
    for (let i = at + 1; i < this.count; i++)
      offsets[i] = (offsets[i + 1] as number) - (end - start);
    this.count--;
  }

  /** Returns a new page with the entries in [from, to). */
  copy(from: number, to: number): Page {
    const [start, end] = [this.#offset(from), this.#offset(to)];
    const page = new Page(end - start);
    this.bytes.copy(page.bytes, 0, start, end);
    page.count = to - from;
    for (let i = 1; i <= page.count; i++) page.offsets[i] = this.#offset(from + i) - start;
    return page;
  }

  #offset(at: number): number {
    return this.offsets[at] as number;
  }
}

/**
 * Iterates over a snapshot's keys. It is a class because V8 is slow to create a generator function
 * for each snapshot.
 */
class KeySnapshot implements Iterable<string> {
  readonly #parts: readonly (Page | string[])[];

  constructor(parts: readonly (Page | string[])[]) {
    this.#parts = parts;
  }

  *[Symbol.iterator](): Iterator<string> {
    for (const part of this.#parts) yield* part instanceof Page ? part.keys(0, part.count) : part;
  }
}

export class LeaseKeySet {
  readonly #pages: Page[] = [];
  /**
   * The last lookup. Its entry is #probe[0, #length), and it is, or would be inserted, at position
   * #at of page #pageAt.
   */
  #probe = Buffer.allocUnsafeSlow(minPageBytes);
  #length = 0;
  #pageAt = 0;
  #at = 0;

  /** Adds a key (latin1) to a lease. Returns false if the lease already has the key. */
  add(id: bigint, key: string): boolean {
    if (this.#seek(id, key)) return false;
    if (this.#pages.length === 0) this.#pages.push(new Page(this.#length));
    const page = this.#writablePage();
    page.insert(this.#at, this.#probe, this.#length);
    const { count } = page;
    if (count > maxPageEntries || (count > 1 && page.usedBytes > maxPageBytes)) {
      this.#pages.splice(this.#pageAt, 1, page.copy(0, count >> 1), page.copy(count >> 1, count));
    }
    return true;
  }

  /** Returns false if the lease does not have the key. */
  delete(id: bigint, key: string): boolean {
    if (!this.#seek(id, key)) return false;
    const page = this.#writablePage();
    page.remove(this.#at);
    if (page.count === 0) this.#pages.splice(this.#pageAt, 1);
    else if (page.bytes.length > 8 * Math.max(minPageBytes, page.usedBytes)) {
      this.#pages[this.#pageAt] = page.copy(0, page.count);
    }
    return true;
  }

  /**
   * Returns the keys of a lease that has `count` of them, in byte order. Later changes to the set
   * do not affect the result.
   */
  snapshot(id: bigint, count: number): Iterable<string> {
    // Whole pages are shared with the set. The keys of a page that also holds other leases are
    // copied, so that listing a small lease does not make the next write copy the page.
    const parts: (Page | string[])[] = [];
    this.#seek(id, "");
    for (let pageAt = this.#pageAt, from = this.#at, left = count; left > 0; pageAt++, from = 0) {
      const page = this.#pages[pageAt] as Page;
      const taken = Math.min(left, page.count - from);
      left -= taken;
      if (taken === page.count) page.isShared = true;
      parts.push(taken === page.count ? page : page.keys(from, from + taken));
    }
    const [first] = parts;
    return parts.length === 1 && Array.isArray(first) ? first : new KeySnapshot(parts);
  }

  /**
   * Returns the lowest key of a lease that is at or above `key`. The lease must have such a key.
   */
  firstFrom(id: bigint, key: string): string {
    this.#seek(id, key);
    return (this.#pages[this.#pageAt] as Page).key(this.#at);
  }

  /** Returns the lowest and the highest key of a lease that has at least one. */
  bounds(id: bigint): [lowest: string, highest: string] {
    const lowest = this.firstFrom(id, "");
    const after = BigInt.asUintN(64, id + 1n);
    // Ids are ordered as unsigned numbers. The highest one has no successor to look for.
    if (after === 0n) return [lowest, (this.#pages.at(-1) as Page).lastKey];
    this.#seek(after, "");
    if (this.#at === 0) return [lowest, (this.#pages[this.#pageAt - 1] as Page).lastKey];
    return [lowest, (this.#pages[this.#pageAt] as Page).key(this.#at - 1)];
  }

  clear(): void {
    this.#pages.length = 0;
  }

  /** Finds the position of an entry. Returns whether the entry exists. */
  #seek(id: bigint, key: string): boolean {
    const length = idBytes + key.length;
    if (length > this.#probe.length) this.#probe = Buffer.allocUnsafeSlow(length);
    const probe = this.#probe;
    this.#length = writeLatin1(probe, writeUint64Big(probe, 0, id), key);
    const pages = this.#pages;
    // Revocations and restores visit the keys in order, so try the page of the previous lookup
    // first.
    const recent = pages[this.#pageAt];
    const isInRecent =
      recent !== undefined &&
      recent.compare(0, probe, length) <= 0 &&
      (recent === pages.at(-1) || recent.compare(recent.count - 1, probe, length) >= 0);
    if (!isInRecent) {
      const at = partitionPoint(pages, (one) => one.compare(one.count - 1, probe, length) < 0);
      this.#pageAt = Math.max(0, Math.min(at, pages.length - 1));
    }
    const page = pages[this.#pageAt];
    this.#at = page?.search(probe, length) ?? 0;
    return (
      page !== undefined && this.#at < page.count && page.compare(this.#at, probe, length) === 0
    );
  }

  #writablePage(): Page {
    const page = this.#pages[this.#pageAt] as Page;
    if (page.isShared) this.#pages[this.#pageAt] = page.copy(0, page.count);
    return this.#pages[this.#pageAt] as Page;
  }
}
