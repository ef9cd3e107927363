// The rows of several runs as one sequence: of each key the newest row, which may be a tombstone. For scans and merges
// alike. The cursors stand in a sorted list and not in a heap: they are few, and mostly the first stays the first.

import { compareRanges } from "../../../../base/bytes.ts";
import type { RunCursor } from "./run-cursor.ts";

export class MergedRows {
  /** Rows that were passed because a newer one has their key. */
  hidden = 0;
  readonly #cursors: RunCursor[] = [];
  readonly #direction: 1 | -1;

  constructor(direction: 1 | -1) {
    this.#direction = direction;
  }

  /** It must stand on a row. */
  add(cursor: RunCursor): void {
    this.#cursors.unshift(cursor);
    this.#settle(0, true);
  }

  /** Undefined at the end. */
  get row(): RunCursor | undefined {
    return this.#cursors.length > 0 ? this.#cursors[0] : undefined;
  }

  next(): void {
    const cursors = this.#cursors;
    const first = cursors[0] as RunCursor;
    while (cursors.length > 1 && compare(first, cursors[1] as RunCursor) === 0) {
      this.hidden++;
      this.#settle(1, (cursors[1] as RunCursor).next());
    }
    this.#settle(0, first.next());
  }

  /** Going forwards: no other run has a row from here to the end of the segment at hand. */
  isSegmentAlone(): boolean {
    const [first, second] = this.#cursors;
    const { lastKey } = (first as RunCursor).segment;
    return (
      second === undefined ||
      compareRanges(second.key, 0, second.keyLength, lastKey, 0, lastKey.length) > 0
    );
  }

  /** Passes a segment that is alone, without reading it. */
  nextSegment(): void {
    this.#settle(0, (this.#cursors[0] as RunCursor).nextSegment());
  }

  /** Puts a cursor that has moved where it belongs. */
  #settle(from: number, hasRow: boolean): void {
    const cursors = this.#cursors;
    if (!hasRow) {
      cursors.splice(from, 1);
      return;
    }
    const moved = cursors[from] as RunCursor;
    let at = from;
    for (; at + 1 < cursors.length; at++) {
      const other = cursors[at + 1] as RunCursor;
      const order = compare(moved, other);
      if (order === 0 ? moved.age < other.age : order * this.#direction < 0) break;
      cursors[at] = other;
    }
    cursors[at] = moved;
  }
}

function compare(a: RunCursor, b: RunCursor): number {
  return compareRanges(a.key, 0, a.keyLength, b.key, 0, b.keyLength);
}
