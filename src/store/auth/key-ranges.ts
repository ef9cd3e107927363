// A set of keys as ranges, merged and sorted once so that questions are cheap. Keys are latin1 strings, whose order is
// that of their bytes. A range is half open; an end of "" is behind every key.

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
  readonly #given: readonly KeyRange[];
  #tree: RangeTree | undefined;

  /** Ranges that hold no key are passed over. */
  constructor(ranges: readonly KeyRange[]) {
    this.#given = ranges;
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

  /** Whether every key from `start` to below `end` ("": to the last) is in the set. A range without keys: as in etcd. */
  hasRange(start: string, end: string): boolean {
    if (end !== "" && end <= start) {
      this.#tree ??= new RangeTree(this.#given);
      return this.#tree.holdsBackwards(start, end);
    }
    return this.#all.covers(start, end || afterAllKeys);
  }
}

/** The end of the range that holds `key` alone. */
export function keyAfter(key: string): string {
  return `${key}\0`;
}
