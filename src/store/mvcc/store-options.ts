// The options of a Store, and their defaults.

export interface StoreOptions {
  /** Maximum size of the cache of values read from the backend. */
  readonly cacheBytes?: number;
  /** Maximum number of versions that one step of a compaction removes. */
  readonly compactionBatchLimit?: number | undefined;
  /** Number of keys that one step of a long operation processes. It does not affect results. */
  readonly stepKeys?: number | undefined;
  /**
   * A transaction starts to pack its deletes once its changes take this much memory. It does not
   * affect results.
   */
  readonly packAfterBytes?: number | undefined;
  /**
   * Size of the heap, from which the memory limits for unflushed changes, sorts and folded keys are
   * derived. By default there are no limits.
   */
  readonly heapBytes?: number | undefined;
}

const defaultCacheBytes = 16 * 1024 * 1024;
const defaultStepKeys = 512;
/**
 * Multiplied by `stepKeys`, the default for `packAfterBytes`. With the default step, that is about
 * 6,000 deletes of short keys.
 */
const packAfterBytesPerStepKey = 4096;

export function withDefaults({
  cacheBytes = defaultCacheBytes,
  compactionBatchLimit,
  stepKeys = defaultStepKeys,
  packAfterBytes = stepKeys * packAfterBytesPerStepKey,
  heapBytes = Number.POSITIVE_INFINITY,
}: StoreOptions) {
  return { cacheBytes, compactionBatchLimit, stepKeys, packAfterBytes, heapBytes };
}
