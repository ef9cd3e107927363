// The segmented LRU eviction policy. A new entry enters the probationary segment, and its first hit
// promotes it to the protected segment. A scan of keys that are requested only once therefore
// cannot evict protected entries. Each segment evicts its least recently used entry first.

import { LRUCache } from "lru-cache";
import { type CacheEntry, type EvictionPolicy, sizeOf } from "./eviction-policy.ts";

const protectedShare = 0.8;

export class SegmentedLru implements EvictionPolicy {
  readonly #maxBytes: number;
  readonly #probationary: LRUCache<string, CacheEntry>;
  readonly #protected: LRUCache<string, CacheEntry>;
  #evictions = 0;

  constructor(maxBytes: number) {
    this.#maxBytes = maxBytes;
    this.#probationary = new LRUCache<string, CacheEntry>({
      maxSize: maxBytes,
      sizeCalculation: sizeOf,
      dispose: (_entry, _key, reason) => {
        if (reason === "evict") this.#evictions++;
      },
    });
    // An entry evicted from the protected segment is demoted to the probationary segment.
    this.#protected = new LRUCache<string, CacheEntry>({
      maxSize: Math.ceil(maxBytes * protectedShare),
      sizeCalculation: sizeOf,
      dispose: (entry, key, reason) => {
        if (reason === "evict") this.#probationary.set(key, entry);
      },
    });
  }

  get size(): number {
    return this.#probationary.size + this.#protected.size;
  }

  get bytes(): number {
    return this.#probationary.calculatedSize + this.#protected.calculatedSize;
  }

  get evictions(): number {
    return this.#evictions;
  }

  peek(key: string): CacheEntry | undefined {
    return this.#protected.peek(key) ?? this.#probationary.peek(key);
  }

  use(key: string): CacheEntry | undefined {
    const protectedEntry = this.#protected.get(key);
    if (protectedEntry !== undefined) return protectedEntry;
    const entry = this.#probationary.peek(key);
    if (entry === undefined) return undefined;
    this.#probationary.delete(key);
    this.#protected.set(key, entry);
    // An entry that is too large for the protected segment stays probationary.
    if (!this.#protected.has(key)) this.#probationary.set(key, entry);
    return entry;
  }

  set(key: string, entry: CacheEntry): void {
    if (this.#protected.has(key)) this.#protected.set(key, entry);
    // This also covers an entry that has grown too large for the protected segment and was dropped
    // from it.
    if (!this.#protected.has(key)) this.#probationary.set(key, entry);
    // Keep the new entry, even if protected entries must be evicted for it.
    const minProbationary = this.#protected.has(key) ? 0 : 1;
    while (this.bytes > this.#maxBytes) {
      if (this.#probationary.size > minProbationary) this.#probationary.pop();
      else this.#evictProtected();
    }
  }

  delete(key: string): void {
    this.#protected.delete(key);
    this.#probationary.delete(key);
  }

  *keys(): Generator<string, void> {
    yield* this.#protected.keys();
    yield* this.#probationary.keys();
  }

  #evictProtected(): void {
    const [oldest] = this.#protected.rkeys();
    this.#protected.delete(oldest as string);
    this.#evictions++;
  }
}
