// For tests and the simulator: a few rows make deep indexes, many files, every kind of merge and a cache that is full.

import type { Tuning } from "../lsm/tuning.ts";

export const tinyTuning: Tuning = {
  blockBytes: 128,
  segmentBytes: 6000,
  segmentRows: 48,
  freshFiles: 3,
  smallBytes: 200,
  wastedRows: 500,
  guideCacheBytes: 32 * 1024,
  rowCacheBytes: 16 * 1024,
};
