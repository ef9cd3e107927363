// Buffers the keys that an import has seen since it last wrote key rows. For each key it tracks the
// newest change and the versions that were superseded. The keys are read back in sorted order.
//
// A key that has only one version and no lease is stored as numbers in a typed array. Its object
// then dies young, whereas the garbage collector would copy and mark one that lasts for a group.

import { ByteKeySet } from "../../../base/collections/byte-key-set.ts";
import type { KeyMeta } from "../tables/row-codec.ts";
import { type KeyVersion, versionAt } from "../tables/versions-table.ts";

/** A key's newest change, and its earlier versions that have not been written yet. */
export class ImportedKey implements KeyMeta, KeyVersion {
  /** The key's number in `ImportedKeys.names`. */
  readonly id: number;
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

  constructor(id: number, flushed: KeyMeta | undefined) {
    this.id = id;
    this.flushed = flushed;
    if (flushed) this.#earlier = [versionAt(flushed, false)];
  }

  /** Whether the revisions, the location and the version describe the key completely. */
  get isPlain(): boolean {
    return !this.#earlier && !this.isTombstone && this.lease === 0n;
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

const plainFields = 6;

export class ImportedKeys {
  readonly names: ByteKeySet;
  readonly #numbers: Float64Array;
  /** The keys by id, with undefined for those that are in `#numbers`. */
  #objects: (ImportedKey | undefined)[] = [];

  constructor(maxKeys: number) {
    this.names = new ByteKeySet(maxKeys);
    this.#numbers = new Float64Array(maxKeys * plainFields);
  }

  /** Returns the key, or undefined if it has not been set. A change to it must be followed by `set`. */
  get(id: number): ImportedKey | undefined {
    return id < this.#objects.length ? (this.#objects[id] ?? this.#readPlain(id)) : undefined;
  }

  /** New keys must be set in the order of their ids. */
  set(key: ImportedKey): void {
    this.#objects[key.id] = key.isPlain ? undefined : key;
    const numbers = this.#numbers;
    const at = key.id * plainFields;
    numbers[at] = key.main;
    numbers[at + 1] = key.sub;
    numbers[at + 2] = key.chunkMain;
    numbers[at + 3] = key.chunkSub;
    numbers[at + 4] = key.create;
    numbers[at + 5] = key.version;
  }

  /** Returns the key's bytes as a latin1 string. */
  textOf(id: number): string {
    const { names } = this;
    return names.bytes.latin1Slice(names.startOf(id), names.startOf(id + 1));
  }

  clear(): void {
    this.names.clear();
    this.#objects = [];
  }

  #readPlain(id: number): ImportedKey {
    const key = new ImportedKey(id, undefined);
    const at = id * plainFields;
    key.main = this.#number(at);
    key.sub = this.#number(at + 1);
    key.chunkMain = this.#number(at + 2);
    key.chunkSub = this.#number(at + 3);
    key.create = this.#number(at + 4);
    key.version = this.#number(at + 5);
    return key;
  }

  #number(at: number): number {
    const value = this.#numbers[at] as number;
    // Without `| 0`, V8 would box even a small value, and then every field that it is stored in.
    return value === (value | 0) ? value | 0 : value;
  }
}
