// The newest change of every key in a generation. A Map, but for the deletes of a long range: those come in order and
// stay lists, since entering them in a Map is a third of their cost, and a Map of a million keys stops all when it grows.
// Invariant: runs are in order and do not overlap; a change in the Map is newer than one of its key in a run.

import type { Change } from "./change.ts";

export class NewestChanges {
  /** Keys. */
  size = 0;
  readonly #byKey = new Map<string, Change>();
  readonly #runs: (readonly Change[])[] = [];
  /** Of each run. */
  readonly #lasts: Change[] = [];

  get(key: string): Change | undefined {
    const change = this.#byKey.get(key);
    if (change || this.#runs.length === 0) return change;
    const run = this.#runs[firstFrom(this.#lasts, key)];
    const found = run?.[firstFrom(run, key)];
    return found?.keyText === key ? found : undefined;
  }

  has(key: string): boolean {
    return this.get(key) !== undefined;
  }

  add(change: Change): void {
    this.#byKey.set(change.keyText, change);
    if (!change.older) this.size++;
  }

  /** Changes in the order of their keys, none of which has had one. At least one. */
  addRun(run: readonly Change[]): void {
    const last = run.at(-1) as Change;
    const at = firstFrom(this.#lasts, (run[0] as Change).keyText);
    const following = this.#runs[at]?.[0];
    if (following && following.keyText < last.keyText) {
      for (const change of run) this.add(change);
      return;
    }
    this.#runs.splice(at, 0, run);
    this.#lasts.splice(at, 0, last);
    this.size += run.length;
  }

  values(): Iterable<Change> {
    return this.#runs.length === 0 ? this.#byKey.values() : this.#withRuns();
  }

  *keys(): Iterable<string> {
    for (const { keyText } of this.values()) yield keyText;
  }

  *#withRuns(): Iterable<Change> {
    for (const run of this.#runs) {
      for (const change of run) if (!this.#byKey.has(change.keyText)) yield change;
    }
    yield* this.#byKey.values();
  }
}

/** The position of the first change whose key is at or above `key`. */
function firstFrom(changes: readonly Change[], key: string): number {
  let low = 0;
  let high = changes.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if ((changes[middle] as Change).keyText < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
