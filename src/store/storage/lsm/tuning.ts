// The sizes that the engine works with. None is part of the format; tests make them small, so that a few rows make
// deep indexes, many files and a cache that is always full.

export interface Tuning {
  /** A block ends before the row that would take it past this. */
  readonly blockBytes: number;
  /** A merge begins a new file at one of these. */
  readonly segmentBytes: number;
  readonly segmentRows: number;
  /** So many files of commits are merged. At six times as many, commits wait. */
  readonly freshFiles: number;
  /** Too little to be worth a run of its own, a thread, or winning back. */
  readonly smallBytes: number;
  /** Rows that scans may pass in vain before the smallest table is merged for them. */
  readonly wastedRows: number;
  /** For filters and indexes, which take some 3 bytes a key. */
  readonly guideCacheBytes: number;
  /** For rows. Small: what is not here is mostly in the kernel's cache, microseconds away. */
  readonly rowCacheBytes: number;
}

const mebibyte = 1024 * 1024;

export const defaultTuning: Tuning = {
  blockBytes: 4096,
  segmentBytes: 64 * mebibyte,
  segmentRows: 1_000_000,
  freshFiles: 8,
  smallBytes: 256 * 1024,
  wastedRows: 100_000,
  guideCacheBytes: 64 * mebibyte,
  rowCacheBytes: 32 * mebibyte,
};
