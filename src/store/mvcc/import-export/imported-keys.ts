// Buffers the keys that an import has seen since it last wrote key rows. For each key it tracks the
// newest change and the versions that were superseded. The keys are read back in sorted order.

import { mergeSorted } from "../../../base/collections/merge-sorted.ts";
import type { KeyMeta } from "../tables/row-codec.ts";
import { type KeyVersion, versionAt } from "../tables/versions-table.ts";

/** A key's newest change, and its earlier versions that have not been written yet. */
export class ImportedKey implements KeyMeta, KeyVersion {
  readonly text: string;
  /** The key's live version in the database, if it has one. */
  readonly flushed: KeyMeta | undefined;
  main = 0;
  sub = 0;
  chunkMain = 0;
  chunkSub = 0;
  create = 0;
  version = 0;
  lease = 0n;
  isTombstone = false;
  /**
   * Versions that were replaced or deleted, oldest first. The array is allocated lazily, because
   * most keys have none.
   */
  #earlier: KeyVersion[] | undefined;

  constructor(text: string, flushed: KeyMeta | undefined) {
    this.text = text;
    this.flushed = flushed;
    if (flushed) this.#earlier = [versionAt(flushed, false)];
  }

  /**
   * Records the newest change as an earlier version, just before another change overwrites its
   * fields.
   */
  replace(): void {
    this.#earlier ??= [];
    this.#earlier.push(versionAt(this, this.isTombstone));
  }

  /**
   * Returns the entries for the `versions` table. They include the newest change if it is a
   * tombstone, which is never a live version.
   */
  takeEarlier(): readonly KeyVersion[] {
    if (this.isTombstone) this.replace();
    return this.#earlier ?? none;
  }
}

const none: readonly KeyVersion[] = [];

/** Number of keys sorted at a time, which takes a millisecond or two. */
const runKeys = 2048;

export class ImportedKeys {
  readonly #byText = new Map<string, ImportedKey>();
  /** The keys, in runs. Every run except the last is sorted. */
  #runs: ImportedKey[][] = [[]];

  get(text: string): ImportedKey | undefined {
    return this.#byText.get(text);
  }

  add(key: ImportedKey): void {
    this.#byText.set(key.text, key);
    const run = this.#runs[this.#runs.length - 1] as ImportedKey[];
    run.push(key);
    if (run.length < runKeys) return;
    run.sort(byText);
    this.#runs.push([]);
  }

  /** Iterates over all keys in order. Nothing may be added during the iteration. */
  sorted(): Iterable<ImportedKey> {
    (this.#runs[this.#runs.length - 1] as ImportedKey[]).sort(byText);
    return mergeSorted(this.#runs, byText);
  }

  clear(): void {
    this.#byText.clear();
    this.#runs = [[]];
  }
}

function byText(a: ImportedKey, b: ImportedKey): number {
  return a.text < b.text ? -1 : a.text > b.text ? 1 : 0;
}
