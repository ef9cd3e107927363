// The size of V8's heap, from which a member derives its limits on data that it keeps as JavaScript
// objects.

import { getHeapStatistics } from "node:v8";

/**
 * V8's limit includes the young generation, which is three semi-spaces. `heap-flags.ts` sets them to
 * at most 32 MiB each.
 */
const youngBytes = 96 * 1024 * 1024;

/**
 * Returns the space for long-lived objects, which is about the value of `--max-old-space-size`. The
 * process aborts when it is full.
 */
export function oldHeapBytes(): number {
  const limitBytes = getHeapStatistics().heap_size_limit;
  return Math.max(limitBytes / 2, limitBytes - youngBytes);
}
