// What a cache keeps, and what an eviction policy has to offer to it. A policy knows sizes and uses; times, expiry and
// hits are the cache's (`byte-cache.ts`).

export interface CacheEntry {
  /** Undefined: it is known that there is no such value. */
  readonly value: Uint8Array | undefined;
  /** Infinity: it does not expire. */
  readonly expiresAtMs: number;
  /** When its loading began, or when it was asked for. */
  readonly loadedAtMs: number;
}

/** Entries up to a number of bytes, which `bytes` never exceeds. */
export interface Entries {
  readonly size: number;
  /** With what the policy remembers besides entries. */
  readonly bytes: number;
  /** How many had to go for others. */
  readonly evictions: number;

  /** Without an effect on what stays. */
  peek(key: string): CacheEntry | undefined;
  /** Counts as a use of the entry, which speaks for keeping it. */
  use(key: string): CacheEntry | undefined;
  /** The latest one stays, whatever has to go for it. What is larger than all the room is not kept, nor what it replaces. */
  set(key: string, entry: CacheEntry): void;
  delete(key: string): void;
  /** First what is most likely to be asked for again. */
  keys(): Generator<string, void>;
}

/** Measured: an entry with its places in the Map and the lists takes 200 to 300 bytes. */
const entryBytes = 256;

/** What an entry takes of the cache's bytes. */
export function sizeOf(entry: Pick<CacheEntry, "value">, key: string): number {
  // Two bytes per character at most.
  return entryBytes + 2 * key.length + (entry.value?.length ?? 0);
}
