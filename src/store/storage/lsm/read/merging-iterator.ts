// Merges several sorted runs into one sequence, for both scans and compactions. For each key it
// returns the newest row, which may be a tombstone.
//
// The cursors are kept in a sorted list instead of a heap, because there are few of them and the
// first one usually stays first.

import { compareRanges } from "../../../../base/bytes.ts";
import type { RunCursor } from "./run-cursor.ts";

export class MergingIterator {
  /** Number of rows skipped because a newer run has the same key. */
  shadowed = 0;
  readonly #cursors: RunCursor[] = [];
  readonly #direction: 1 | -1;

  constructor(direction: 1 | -1) {
    this.#direction = direction;
  }

  /** Adds a cursor, which must be positioned on a row. */
  add(cursor: RunCursor): void {
    this.#cursors.unshift(cursor);
    this.#reposition(0, true);
  }

  /** The current row, or undefined at the end. */
  get row(): RunCursor | undefined {
    return this.#cursors.length > 0 ? this.#cursors[0] : undefined;
  }

  next(): void {
    const cursors = this.#cursors;
    const first = cursors[0] as RunCursor;
    while (cursors.length > 1 && compare(first, cursors[1] as RunCursor) === 0) {
      this.shadowed++;
      this.#reposition(1, (cursors[1] as RunCursor).next());
    }
    this.#reposition(0, first.next());
  }

  /**
   * Returns whether no other run has a row between here and the end of the current SSTable. Valid
   * only for forward iteration.
   */
  isSSTableDisjoint(): boolean {
    const [first, second] = this.#cursors;
    const { lastKey } = (first as RunCursor).sstable;
    return (
      second === undefined ||
      compareRanges(second.key, 0, second.keyLength, lastKey, 0, lastKey.length) > 0
    );
  }

  /** Skips the current SSTable without reading it. `isSSTableDisjoint` must be true. */
  skipSSTable(): void {
    this.#reposition(0, (this.#cursors[0] as RunCursor).nextSSTable());
  }

  /**
   * Restores the sort order after the cursor at `from` has moved, or removes that cursor if it is
   * exhausted.
   */
  #reposition(from: number, hasRow: boolean): void {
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
