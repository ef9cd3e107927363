// The segmented LRU eviction policy. A new entry enters the probationary segment, and its first hit
// promotes it to the protected segment. A scan of keys that are requested only once therefore
// cannot evict protected entries. Each segment evicts its least recently used entry first.

import { LRUCache } from "lru-cache";
import { type CacheEntry, type Entries, sizeOf } from "./entries.ts";

const provenShare = 0.8;

export class TwoLists implements Entries {
  readonly #maxBytes: number;
  readonly #seen: LRUCache<string, CacheEntry>;
  readonly #proven: LRUCache<string, CacheEntry>;
  #evictions = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
    this.#seen = new LRUCache<string, CacheEntry>({
      maxSize: maxBytes,
      sizeCalculation: sizeOf,
      dispose: (_entry, _key, reason) => {
        if (reason === "evict") this.#evictions++;
      },
    });
    // An entry evicted from the protected segment is demoted to the probationary segment.
    this.#proven = new LRUCache<string, CacheEntry>({
      maxSize: Math.ceil(maxBytes * provenShare),
      sizeCalculation: sizeOf,
      dispose: (entry, key, reason) => {
        if (reason === "evict") this.#seen.set(key, entry);
      },
    });
  }

  get size(): number {
    return this.#seen.size + this.#proven.size;
  }

  get bytes(): number {
    return this.#seen.calculatedSize + this.#proven.calculatedSize;
  }

  get evictions(): number {
    return this.#evictions;
  }

  peek(key: string): CacheEntry | undefined {
    return this.#proven.peek(key) ?? this.#seen.peek(key);
  }

  use(key: string): CacheEntry | undefined {
    const proven = this.#proven.get(key);
    if (proven !== undefined) return proven;
    const entry = this.#seen.peek(key);
    if (entry === undefined) return undefined;
    this.#seen.delete(key);
    this.#proven.set(key, entry);
    // An entry that is too large for the protected segment stays probationary.
    if (!this.#proven.has(key)) this.#seen.set(key, entry);
    return entry;
  }

  set(key: string, entry: CacheEntry): void {
    if (this.#proven.has(key)) this.#proven.set(key, entry);
    // This also covers an entry that has grown too large for the protected segment and was dropped
    // from it.
    if (!this.#proven.has(key)) this.#seen.set(key, entry);
    // Keep the new entry, even if protected entries must be evicted for it.
    const minSeen = this.#proven.has(key) ? 0 : 1;
    while (this.bytes > this.#maxBytes) {
      if (this.#seen.size > minSeen) this.#seen.pop();
      else this.#dropProven();
    }
  }

  delete(key: string): void {
    this.#proven.delete(key);
    this.#seen.delete(key);
  }

  *keys(): Generator<string, void> {
    yield* this.#proven.keys();
    yield* this.#seen.keys();
  }

  #dropProven(): void {
    const [oldest] = this.#proven.rkeys();
    this.#proven.delete(oldest as string);
    this.#evictions++;
  }
}
