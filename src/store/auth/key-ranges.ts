// An immutable set of keys, stored as sorted and merged ranges for fast lookups. Keys are latin1
// strings, which compare in byte order. Ranges are half-open, and an end of "" means that the range
// is unbounded.

import { afterAllKeys, IntervalSet } from "../../base/collections/interval-set.ts";
import { ascending } from "../../base/collections/sorted-keys.ts";
import { type KeyRange, RangeTree } from "./range-tree.ts";

export class KeyRanges {
  /** The ranges that hold a single key. A hash lookup is faster for these than a binary search. */
  readonly #keys = new Set<string>();
  /** The other ranges. */
  readonly #wide = new IntervalSet();
  /** Both kinds together, because single keys can fill the gap between two ranges. */
  readonly #all = new IntervalSet();
  readonly #ranges: readonly KeyRange[];
  #tree: RangeTree | undefined;

  /** Builds the set. Empty ranges are ignored. */
  constructor(ranges: readonly KeyRange[]) {
    this.#ranges = ranges;
    // In sorted order, each range is appended to the sets instead of being inserted.
    for (const { start, end } of [...ranges].sort((a, b) => ascending(a.start, b.start))) {
      if (start === "") continue;
      this.#all.add(start, end || afterAllKeys);
      if (end === keyAfter(start)) this.#keys.add(start);
      else this.#wide.add(start, end || afterAllKeys);
    }
  }

  hasKey(key: string): boolean {
    return this.#keys.has(key) || this.#wide.has(key);
  }

  /**
   * Returns whether the set contains every key in [start, end), where an `end` of "" is unbounded.
   * If `end` is not above `start`, the result is the one that etcd gives (see range-tree.ts).
   */
  hasRange(start: string, end: string): boolean {
    if (end !== "" && end <= start) {
      this.#tree ??= new RangeTree(this.#ranges);
      return this.#tree.containsInverted(start, end);
    }
    return this.#all.covers(start, end || afterAllKeys);
  }
}

/** Returns the smallest key above `key`, which is the end of the range that contains only `key`. */
export function keyAfter(key: string): string {
  return `${key}\0`;
}
