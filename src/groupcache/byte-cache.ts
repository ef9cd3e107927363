// Entries up to a number of bytes, with what they expire by and what they were good for. Keys, values and what an entry
// itself takes count, so that a flood of tiny entries is bounded as well. Which entries stay is the policy's.
//
// Measured on published traces (bench/RESULTS.md): S3-FIFO has as many hits as two lists or more, and those more than one
// list. LFU and ARC do not win on a key-value cache's trace.

import type { CacheEntry, Entries } from "./entries.ts";
import { S3Fifo } from "./s3-fifo.ts";
import { TwoLists } from "./two-lists.ts";

/** Exact, since the cache was made. */
export interface CacheStats {
  readonly bytes: number;
  readonly items: number;
  readonly gets: number;
  readonly hits: number;
  readonly evictions: number;
}

const policies = { lru: TwoLists, "s3-fifo": S3Fifo };

/**
 * Who goes when there is no more room. `lru`: the least recently used, and what was asked for only once before others.
 * `s3-fifo`: by S3-FIFO, often with more hits.
 */
export type Eviction = keyof typeof policies;

export const evictions = Object.keys(policies) as readonly Eviction[];

export class ByteCache {
  /** What the policy leaves for entries. */
  readonly entryBytesMax: number;
  readonly #maxBytes: number;
  readonly #eviction: Eviction;
  #entries: Entries;
  #gets = 0;
  #hits = 0;
  /** Of entries before the last `clear`. */
  #evictionsBefore = 0;

  constructor(maxBytes: number, eviction: Eviction = "lru") {
    this.#maxBytes = maxBytes;
    this.#eviction = eviction;
    this.#entries = this.#makeEntries();
    this.entryBytesMax = this.freeBytes;
  }

  get stats(): CacheStats {
    const { bytes, size: items, evictions } = this.#entries;
    const [gets, hits] = [this.#gets, this.#hits];
    return { bytes, items, gets, hits, evictions: this.#evictionsBefore + evictions };
  }

  get freeBytes(): number {
    return this.#maxBytes - this.#entries.bytes;
  }

  /** Undefined, too, when the entry has expired or was loaded before `trustedFromMs`. */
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

  /** Without counting, and without an effect on what stays. */
  peek(key: string): CacheEntry | undefined {
    return this.#entries.peek(key);
  }

  /** What is larger than the whole cache is not kept. */
  set(key: string, entry: CacheEntry): void {
    this.#entries.set(key, entry);
  }

  delete(key: string): void {
    this.#entries.delete(key);
  }

  /** Takes the same time however much there is. */
  clear(): void {
    this.#evictionsBefore += this.#entries.evictions;
    this.#entries = this.#makeEntries();
  }

  /** First what is most likely to be asked for again. */
  keys(): Generator<string, void> {
    return this.#entries.keys();
  }

  #makeEntries(): Entries {
    return new policies[this.#eviction](this.#maxBytes);
  }
}
