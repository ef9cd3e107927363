// The keys that committed commands may have changed, in a store that damage has kept from applying
// those commands. The store's values of all other keys are provably current. Memory is bounded by
// the unflushed part of the log, because such a store accepts no further writes.

import { SortedKeys } from "../../../base/collections/sorted-keys.ts";
import type { StatusError } from "../../../base/status.ts";
import { isBelow, type KeySpan } from "../tables/key-span.ts";

export class UnappliedWrites {
  /** The answer to every request that the unapplied commands could affect. */
  readonly error: StatusError;
  readonly #keys = new Set<string>();
  readonly #sorted = new SortedKeys();
  readonly #spans: KeySpan[] = [];
  readonly #notesKeys: boolean;

  /** Without `notesKeys`, reads return the old values, so the caller must allow only stale reads. */
  constructor(error: StatusError, { notesKeys = true } = {}) {
    this.error = error;
    this.#notesKeys = notesKeys;
  }

  add(keys: string | KeySpan): void {
    if (!this.#notesKeys) return;
    if (typeof keys !== "string") this.#spans.push(keys);
    else if (!this.#keys.has(keys)) {
      this.#keys.add(keys);
      this.#sorted.add(keys);
    }
  }

  /** Throws `error` if one of the keys may have been created, changed or deleted. */
  check(keys: string | KeySpan): void {
    const { start, end } = typeof keys === "string" ? { start: keys, end: `${keys}\0` } : keys;
    const overlaps = (span: KeySpan) => isBelow(span.start, end) && isBelow(start, span.end);
    if (this.#sorted.slice(start, end, 1).length > 0 || this.#spans.some(overlaps))
      throw this.error;
  }
}
