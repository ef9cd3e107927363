// A cache with a size limit in bytes. It handles expiry and hit statistics, and delegates eviction
// to a policy. Keys, values and per-entry overhead all count toward the limit, so a flood of tiny
// entries is bounded too.
//
// On published traces, S3-FIFO has at least as many hits as segmented LRU, and segmented LRU has
// more than plain LRU. LFU and ARC did not win on a key-value cache trace. The benchmark is in
// bench/cache-traces.

import type { CacheEntry, EvictionPolicy } from "./eviction-policy.ts";
import { S3Fifo } from "./s3-fifo.ts";
import { SegmentedLru } from "./segmented-lru.ts";

/** Exact statistics since the cache was created. */
export interface CacheStats {
  /** The memory in use now, including keys and overhead. */
  readonly bytes: number;
  /** The number of entries that are cached now. */
  readonly items: number;
  /** The number of lookups, whether they hit or missed. */
  readonly gets: number;
  /** The number of lookups that found a usable entry. */
  readonly hits: number;
  /** The number of entries that were dropped to make room. */
  readonly evictions: number;
}

const policies = { lru: SegmentedLru, "s3-fifo": S3Fifo };

/**
 * The eviction policy. `lru` evicts the least recently used entry, preferring entries that were
 * requested only once. `s3-fifo` uses the S3-FIFO algorithm, which often has a higher hit rate.
 */
export type Eviction = keyof typeof policies;

export const evictions = Object.keys(policies) as readonly Eviction[];

export class ByteCache {
  /** The capacity that remains for entries after the policy's own overhead. */
  readonly maxEntryBytes: number;
  readonly #maxBytes: number;
  readonly #eviction: Eviction;
  #entries: EvictionPolicy;
  #gets = 0;
  #hits = 0;
  /** Number of evictions before the last `clear`. */
  #evictionsBefore = 0;

  constructor(maxBytes: number, eviction: Eviction = "lru") {
    this.#maxBytes = maxBytes;
    this.#eviction = eviction;
    this.#entries = this.#createEntries();
    this.maxEntryBytes = this.freeBytes;
  }

  get stats(): CacheStats {
    const { bytes, size: items, evictions } = this.#entries;
    const [gets, hits] = [this.#gets, this.#hits];
    return { bytes, items, gets, hits, evictions: this.#evictionsBefore + evictions };
  }

  get freeBytes(): number {
    return this.#maxBytes - this.#entries.bytes;
  }

  /**
   * Returns the entry for `key`. An entry that has expired or was loaded before `trustedFromMs` is
   * deleted and counts as a miss.
   */
  get(key: string, nowMs: number, trustedFromMs: number): CacheEntry | undefined {
    this.#gets++;
    const entry = this.#entries.use(key);
    if (entry === undefined) return undefined;
    if (nowMs >= entry.expiresAtMs || entry.loadedAtMs < trustedFromMs) {
      this.#entries.delete(key);
      return undefined;
    }
    this.#hits++;
    return entry;
  }

  /** Returns an entry without affecting the statistics or the eviction order. */
  peek(key: string): CacheEntry | undefined {
    return this.#entries.peek(key);
  }

  /** Stores an entry, unless it is larger than the whole cache. */
  set(key: string, entry: CacheEntry): void {
    this.#entries.set(key, entry);
  }

  delete(key: string): void {
    this.#entries.delete(key);
  }

  /** Removes all entries in constant time. */
  clear(): void {
    this.#evictionsBefore += this.#entries.evictions;
    this.#entries = this.#createEntries();
  }

  /** Yields the keys, starting with those most likely to be requested again. */
  keys(): Generator<string, void> {
    return this.#entries.keys();
  }

  #createEntries(): EvictionPolicy {
    return new policies[this.#eviction](this.#maxBytes);
  }
}
