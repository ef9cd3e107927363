// Controls V8's collector and glibc's allocator, for a program that owns its process.
//
// V8's flags are set only while a collection runs, because V8 rejects the compile cache under other
// flags. Flags that the user has chosen stay as they are.

import { performance } from "node:perf_hooks";
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { readEnvironment } from "../platform/environment.ts";
import { collectConcurrently } from "./collect-garbage.ts";
import { callLibc } from "./libc.ts";

export interface ProcessHeap {
  readonly limitBytes: number;
  usedBytes(): { readonly young: number; readonly old: number; readonly buffers: number };
  /** Returns the total time for which the event loop has been busy. */
  busyMs(): number;
  /** Frees the dead young buffers before it returns. */
  collectYoung(): void;
  collectAll(): Promise<unknown>;
  /** Returns free pages to the operating system, where that is possible. */
  trim(): void;
}

const M_TRIM_THRESHOLD = -1;
const M_MMAP_THRESHOLD = -3;
const mebibyte = 1024 * 1024;

export function processHeap(): ProcessHeap {
  setFlagsFromString("--expose-gc");
  const gc: typeof globalThis.gc = runInNewContext("globalThis.gc");
  if (globalThis.gc === undefined) setFlagsFromString("--no-expose-gc");
  const hasUserFlags = /single.threaded|scavenge|sweeping|growth/.test(process.execArgv.join());
  const setFlags = hasUserFlags ? () => {} : setFlagsFromString;
  // The first call loads an addon. That must not happen later, when the disk may hang.
  const canTrim = process.platform === "linux" && trim();
  if (canTrim) limitFreeSpaceInArenas();
  let running = 0;
  // The young generation should grow only for a load that fills it, and not for early collections.
  const countRunning = (change: number): void => {
    running += change;
    setFlags(`--semi-space-growth-factor=${running > 0 ? 1 : 2}`);
  };
  return {
    limitBytes: getHeapStatistics().heap_size_limit,
    usedBytes() {
      const { used_heap_size: all, external_memory: buffers } = getHeapStatistics();
      const space = getHeapSpaceStatistics().find((one) => one.space_name === "new_space");
      const young = space?.space_used_size ?? 0;
      return { young, old: all - young, buffers };
    },
    busyMs: () => performance.eventLoopUtilization().active,
    collectYoung() {
      countRunning(1);
      // Little survives, so helper threads would only add CPU time.
      setFlags("--no-concurrent-array-buffer-sweeping --no-parallel-scavenge");
      gc?.({ type: "minor" });
      setFlags("--concurrent-array-buffer-sweeping --parallel-scavenge");
      countRunning(-1);
    },
    collectAll() {
      countRunning(1);
      return collectConcurrently().finally(() => countRunning(-1));
    },
    trim: () => canTrim && trim(),
  };
}

/** Returns whether the allocator can be trimmed. */
function trim(): boolean {
  try {
    callLibc("malloc_trim", 0);
    return true;
  } catch {
    return false; // The addon is missing, or the C library is not glibc.
  }
}

/**
 * glibc spreads threads over up to eight arenas per core, and `malloc_trim` releases the free top of
 * only the main arena. The others shrink when their top exceeds the trim threshold, which glibc raises
 * to twice the largest mapped block that was freed. Each arena that a compiler or compaction thread
 * has used would therefore keep several megabytes.
 *
 * A fixed trim threshold also stops glibc from raising its mmap threshold. That one is set to the
 * maximum, because a mapping for each large buffer would cost page faults.
 */
function limitFreeSpaceInArenas(): void {
  const { GLIBC_TUNABLES, MALLOC_TRIM_THRESHOLD_, MALLOC_MMAP_THRESHOLD_ } = readEnvironment();
  if (GLIBC_TUNABLES || MALLOC_TRIM_THRESHOLD_ || MALLOC_MMAP_THRESHOLD_) return;
  callLibc("mallopt", M_MMAP_THRESHOLD, 32 * mebibyte);
  callLibc("mallopt", M_TRIM_THRESHOLD, mebibyte);
}
