// Defines cache entries and the interface of an eviction policy. A policy tracks only sizes and
// accesses. `ByteCache` handles expiry and statistics.

export interface CacheEntry {
  /** The cached value, or undefined for a cached "not found" result. */
  readonly value: Uint8Array | undefined;
  /** The expiry time, or Infinity if the entry does not expire. */
  readonly expiresAtMs: number;
  /** The time at which the load or the request to the owner began. */
  readonly loadedAtMs: number;
}

/** A set of entries with an eviction policy. `bytes` never exceeds the capacity. */
export interface EvictionPolicy {
  readonly size: number;
  /** Total size, including the policy's own bookkeeping. */
  readonly bytes: number;
  /** Number of entries evicted to make room for others. */
  readonly evictions: number;

  /** Returns an entry without affecting the eviction order. */
  peek(key: string): CacheEntry | undefined;
  /** Returns an entry and records the access, which makes its eviction less likely. */
  use(key: string): CacheEntry | undefined;
  /**
   * Stores an entry and evicts others as needed. An entry larger than the capacity is not stored,
   * and the key's previous entry is removed.
   */
  set(key: string, entry: CacheEntry): void;
  delete(key: string): void;
  /** Yields the keys, starting with those most likely to be requested again. */
  keys(): Generator<string, void>;
}

/** Per-entry overhead. An entry with its Map and list nodes was measured at 200 to 300 bytes. */
const entryOverheadBytes = 256;

/** Returns the number of bytes that an entry counts toward the cache's limit. */
export function sizeOf(entry: Pick<CacheEntry, "value">, key: string): number {
  // V8 stores at most two bytes per character.
  return entryOverheadBytes + 2 * key.length + (entry.value?.length ?? 0);
}
