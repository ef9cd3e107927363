// The keys that an import has met since it last wrote their rows: what each of them is now, and which of its
// versions became earlier ones. Taken out in key order.

import { mergeSorted } from "../../../base/collections/merge-sorted.ts";
import type { KeyMeta } from "../tables/row-codec.ts";
import { type Version, versionAt } from "../tables/versions-table.ts";

/** A key's newest change, and what came before it since the last write. */
export class ImportedKey implements KeyMeta, Version {
  readonly text: string;
  /** What the database holds of the key as live. */
  readonly flushed: KeyMeta | undefined;
  main = 0;
  sub = 0;
  chunkMain = 0;
  chunkSub = 0;
  create = 0;
  version = 0;
  lease = 0n;
  isTombstone = false;
  /** Versions that were replaced or deleted, oldest first. Most keys have none, so most have no list. */
  #earlier: Version[] | undefined;

  constructor(text: string, flushed: KeyMeta | undefined) {
    this.text = text;
    this.flushed = flushed;
    if (flushed) this.#earlier = [versionAt(flushed, false)];
  }

  /** Notes that the newest change is about to be followed by another. */
  replace(): void {
    this.#earlier ??= [];
    this.#earlier.push(versionAt(this, this.isTombstone));
  }

  /** What is an earlier version once this key is written: also its tombstone, for that is never a live one. */
  takeEarlier(): readonly Version[] {
    if (this.isTombstone) this.replace();
    return this.#earlier ?? none;
  }
}

const none: readonly Version[] = [];

/** As many keys as are sorted in one go: a millisecond or two. */
const runKeys = 2048;

export class ImportedKeys {
  readonly #byText = new Map<string, ImportedKey>();
  /** Each sorted, but for the last. */
  #runs: ImportedKey[][] = [[]];

  get size(): number {
    return this.#byText.size;
  }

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

  /** Lists all keys in order; nothing may be added meanwhile. */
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
