// A set of keys as ranges, merged and sorted once so that questions are cheap. Keys are latin1 strings, whose order is
// that of their bytes. A range is half open; an end of "" is behind every key.

import { type KeyRange, RangeTree } from "./range-tree.ts";

export class KeyRanges {
  /** Keys that were given as such. */
  readonly #keys = new Set<string>();
  /** Ranges that were given as such, apart from each other and in order. */
  readonly #starts: string[] = [];
  readonly #ends: string[] = [];
  /** The same together with the keys as ranges of one key: what a whole range is held against. */
  readonly #allStarts: string[];
  readonly #allEnds: string[];
  readonly #given: readonly KeyRange[];
  #tree: RangeTree | undefined;

  /** Ranges that hold no key are passed over. */
  constructor(ranges: readonly KeyRange[]) {
    this.#given = ranges;
    const wide: KeyRange[] = [];
    const all: KeyRange[] = [];
    for (const range of ranges) {
      const { start, end } = range;
      if (start === "" || (end !== "" && end <= start)) continue;
      all.push(range);
      if (end === keyAfter(start)) this.#keys.add(start);
      else wide.push(range);
    }
    merge(wide, this.#starts, this.#ends);
    if (this.#keys.size === 0) {
      this.#allStarts = this.#starts;
      this.#allEnds = this.#ends;
    } else {
      this.#allStarts = [];
      this.#allEnds = [];
      merge(all, this.#allStarts, this.#allEnds);
    }
  }

  hasKey(key: string): boolean {
    return this.#keys.has(key) || covers(this.#starts, this.#ends, key);
  }

  /** Whether every key from `start` to below `end` ("": to the last) is in the set. A range without keys: as in etcd. */
  hasRange(start: string, end: string): boolean {
    if (end !== "" && end <= start) {
      this.#tree ??= new RangeTree(this.#given);
      return this.#tree.holdsBackwards(start, end);
    }
    const i = lastAtOrBelow(this.#allStarts, start);
    if (i < 0) return false;
    const ownEnd = this.#allEnds[i] as string;
    if (ownEnd === "") return true;
    return end !== "" && end <= ownEnd;
  }
}

/** The end of the range that holds `key` alone. */
export function keyAfter(key: string): string {
  return `${key}\0`;
}

function covers(starts: readonly string[], ends: readonly string[], key: string): boolean {
  const i = lastAtOrBelow(starts, key);
  if (i < 0) return false;
  const end = ends[i] as string;
  return end === "" || key < end;
}

/** The position of the last of the sorted `starts` that is not above `key`; -1 when all are. */
function lastAtOrBelow(starts: readonly string[], key: string): number {
  let low = 0;
  let high = starts.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((starts[middle] as string) <= key) low = middle + 1;
    else high = middle;
  }
  return low - 1;
}

/** Sorts `ranges` and puts them, those that overlap or touch as one, into `starts` and `ends`. */
function merge(ranges: KeyRange[], starts: string[], ends: string[]): void {
  ranges.sort((a, b) => (a.start < b.start ? -1 : a.start > b.start ? 1 : 0));
  for (const { start, end } of ranges) {
    const last = ends.length - 1;
    const lastEnd = ends[last];
    if (lastEnd === undefined || (lastEnd !== "" && lastEnd < start)) {
      starts.push(start);
      ends.push(end);
    } else if (lastEnd !== "" && (end === "" || end > lastEnd)) {
      ends[last] = end;
    }
  }
}
