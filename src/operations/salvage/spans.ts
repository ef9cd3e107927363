// Sets of half-open ranges of latin1 strings, which stand for keys or for positions in history.

import { assert } from "../../base/assert.ts";
import { partitionPoint } from "../../base/collections/sorted-keys.ts";

export type Span = readonly [start: string, end: string];

/** Sorts after every latin1 string. */
export const endless = "\u0100";
export const everything: Span = ["", endless];

export function only(key: string): Span {
  return [key, `${key}\0`];
}

export class Spans {
  /** The spans in ascending order. They neither overlap nor touch. */
  readonly list: Span[] = [];

  constructor(spans: readonly Span[] = []) {
    for (const span of spans) this.add(span);
  }

  add([start, end]: Span): void {
    if (start >= end) return;
    const from = partitionPoint(this.list, (span) => span[1] < start);
    const to = partitionPoint(this.list, (span) => span[0] <= end);
    const bounds = [start, end, ...this.list.slice(from, to).flat()].sort();
    this.list.splice(from, to - from, [bounds[0] as string, bounds.at(-1) as string]);
    assert(this.has(start), "a set contains the span that was added");
  }

  /** Returns the lowest member of the set that is at or above `from`, or `endless`. */
  next(from: string): string {
    const start = this.list[partitionPoint(this.list, (span) => span[1] <= from)]?.[0] ?? endless;
    return start < from ? from : start;
  }

  has(key: string): boolean {
    return this.next(key) === key;
  }

  overlaps([start, end]: Span): boolean {
    return this.next(start) < end;
  }
}

/** Returns the intersection of one or more sets. */
export function commonSpans(sets: readonly Spans[]): Spans {
  // An empty result would claim that nothing is lost.
  assert(sets.length > 0, "an intersection needs at least one set");
  const bounds = sets.flatMap((set) => set.list.flat()).sort();
  const pieces = bounds.map((start, i): Span => [start, bounds[i + 1] ?? start]);
  return new Spans(pieces.filter(([start]) => sets.every((set) => set.has(start))));
}
