// Remembers how many keys remained after the most recent pages of paged lists. Every page reports
// the count of its whole range, so without this a list would count its keys once per page.
//
// The keys at a finished revision never change, so an entry never becomes wrong. When the list of
// entries is full, a new one replaces the oldest.

import { isBelow, type KeySpan } from "../tables/key-span.ts";

interface CountedSpan extends KeySpan {
  readonly revision: number;
  readonly count: number;
}

const maxEntries = 128;
const maxBoundBytes = 8192;

export class RemainingCounts {
  readonly #entries: CountedSpan[] = [];

  add({ start, end }: KeySpan, revision: number, count: number): void {
    if (start.length + (end?.length ?? 0) > maxBoundBytes) return;
    if (this.#entries.push({ start, end, revision, count }) > maxEntries) this.#entries.shift();
  }

  /** Returns the smallest known span at `revision` that extends `span` at no more than one end. */
  around({ start, end }: KeySpan, revision: number): CountedSpan | undefined {
    // The conditions below do not hold for a span that ends before its start.
    if (!isBelow(start, end)) return undefined;
    let best: CountedSpan | undefined;
    for (const entry of this.#entries) {
      if (entry.revision !== revision || (best && best.count <= entry.count)) continue;
      const contains =
        entry.end === end
          ? entry.start <= start
          : entry.start === start && end !== undefined && (entry.end ?? end) >= end;
      if (contains) best = entry;
    }
    return best;
  }

  clear(): void {
    this.#entries.length = 0;
  }
}
