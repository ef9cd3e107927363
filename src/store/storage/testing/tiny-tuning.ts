// LSM tree settings for tests and the simulator. With them, a few rows produce deep indexes, many
// files, every kind of compaction and a full block cache.

import type { Tuning } from "../lsm/tuning.ts";

export const tinyTuning: Tuning = {
  blockBytes: 128,
  targetFileBytes: 6000,
  maxSSTableRows: 48,
  writeBytes: 1024 * 1024,
  l0CompactionCommits: 3,
  smallBytes: 200,
  minWastedRows: 500,
  indexCacheBytes: 32 * 1024,
  dataCacheBytes: 16 * 1024,
  isAlwaysCold: false,
};
