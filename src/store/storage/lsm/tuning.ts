// The tunable sizes of the LSM tree. None of them is part of the file format. Tests use small
// values, so that a few rows produce deep indexes, many files and a full block cache.

export interface Tuning {
  /** Target size of a block. A block ends before the row that would exceed it. */
  readonly blockBytes: number;
  /**
   * A commit or compaction starts a new file when the file reaches this size or its current SSTable
   * reaches `maxSSTableRows`.
   */
  readonly targetFileBytes: number;
  readonly maxSSTableRows: number;
  /** Size at which a file's buffer is written and synced. compaction-budget.ts adapts it. */
  readonly writeBytes: number;
  /**
   * Number of commits in L0 that triggers an L0 compaction, as do twice as many files. Commits stall
   * when six times as many are in L0.
   */
  readonly l0CompactionCommits: number;
  /**
   * Amounts below this are negligible: too small to keep as a separate run or to reclaim as
   * garbage. A compaction must copy four times as much to start the thread.
   */
  readonly smallBytes: number;
  /**
   * Number of rows that scans may skip in a table, however small it is, before that triggers a full
   * compaction.
   */
  readonly minWastedRows: number;
  /** Size of the block cache for indexes and Bloom filters, which take about 3 bytes per key. */
  readonly indexCacheBytes: number;
  /**
   * Size of the block cache for data blocks. It is small because a miss usually hits the kernel's
   * page cache, which takes only microseconds.
   */
  readonly dataCacheBytes: number;
  /** Treats the database as cold however fast its reads are. Tests and the simulator set it. */
  readonly isAlwaysCold: boolean;
}

/** Returns the size from which a compaction may move an SSTable instead of rewriting it. */
export function minMovedBytes({ targetFileBytes }: Tuning): number {
  return targetFileBytes / 32;
}

const mebibyte = 1024 * 1024;

export const defaultTuning: Tuning = {
  blockBytes: 4096,
  targetFileBytes: 64 * mebibyte,
  maxSSTableRows: 1_000_000,
  writeBytes: mebibyte,
  l0CompactionCommits: 8,
  smallBytes: 256 * 1024,
  minWastedRows: 100_000,
  indexCacheBytes: 64 * mebibyte,
  dataCacheBytes: 32 * mebibyte,
  isAlwaysCold: false,
};
