// Which entries stay, by least recent use in two lists: an entry begins in `seen`, and its first use moves it to `proven`.
// A scan of keys that nobody asks for twice goes through `seen` alone. Within a list the least recently used goes first.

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
    // What it has no room for gets another chance.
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
    // One that is too large for that list goes on as it was.
    if (!this.#proven.has(key)) this.#seen.set(key, entry);
    return entry;
  }

  set(key: string, entry: CacheEntry): void {
    if (this.#proven.has(key)) this.#proven.set(key, entry);
    // Also when it has become too large for the other list, which has let go of it then.
    if (!this.#proven.has(key)) this.#seen.set(key, entry);
    // The latest one stays, be it at the cost of proven ones.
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
