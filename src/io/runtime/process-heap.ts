// Controls V8's collector and glibc's allocator, for a program that owns its process.
//
// V8's flags are set only while a collection runs, because V8 rejects the compile cache under other
// flags. Flags and allocator settings that the user has chosen stay as they are.

import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { collectConcurrently } from "./collect-garbage.ts";
import { readEnvironment } from "./environment.ts";
import { callLibc } from "./libc.ts";

export interface ProcessHeap {
  usedBytes(): { readonly young: number; readonly old: number; readonly buffers: number };
  /** Frees the dead young buffers before it returns. */
  collectYoung(): void;
  collectAll(): Promise<unknown>;
  /** Returns free pages to the operating system, where that is possible. */
  trim(): void;
}

const [M_TRIM_THRESHOLD, M_MMAP_THRESHOLD] = [-1, -3];

export function processHeap(): ProcessHeap {
  setFlagsFromString("--expose-gc");
  const gc: typeof globalThis.gc = runInNewContext("globalThis.gc");
  if (globalThis.gc === undefined) setFlagsFromString("--no-expose-gc");
  const hasUserFlags = /single.threaded|scavenge|sweeping|growth/.test(process.execArgv.join());
  const setFlags = hasUserFlags ? () => {} : setFlagsFromString;
  const canTrim = process.platform === "linux" && tuneAllocator();
  let running = 0;
  // The young generation should grow only for a load that fills it, and not for early collections.
  const countRunning = (change: number): void => {
    running += change;
    setFlags(`--semi-space-growth-factor=${running > 0 ? 1 : 2}`);
  };
  return {
    usedBytes() {
      const { used_heap_size: all, external_memory: buffers } = getHeapStatistics();
      const space = getHeapSpaceStatistics().find((one) => one.space_name === "new_space");
      const young = space?.space_used_size ?? 0;
      return { young, old: all - young, buffers };
    },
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
    trim: () => canTrim && callLibc("malloc_trim", 0),
  };
}

/**
 * Fixes glibc's thresholds, and returns whether it did. Otherwise they rise with the largest buffer
 * that was ever freed, and every thread's arena keeps twice that size. A buffer for the largest
 * request stays below the mmap threshold.
 */
function tuneAllocator(): boolean {
  const isUserSetting = (name: string) => /^(MALLOC_(TRIM|MMAP)|GLIBC_TUNABLES)/.test(name);
  if (Object.keys(readEnvironment()).some(isUserSetting)) return false;
  try {
    callLibc("malloc_trim", 0);
    callLibc("mallopt", M_MMAP_THRESHOLD, 1664 * 1024);
    callLibc("mallopt", M_TRIM_THRESHOLD, 512 * 1024);
    return true;
  } catch {
    return false; // The addon is missing, or the C library is not glibc.
  }
}
