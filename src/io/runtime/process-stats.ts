// Resource usage and limits of this process. The fields that come from /proc are undefined on
// systems without it.

import { readdirSync, readFileSync, statSync } from "node:fs";
import { getHeapStatistics } from "node:v8";

export interface ProcessStats {
  readonly cpuSeconds: number;
  readonly residentBytes: number;
  readonly heapUsedBytes: number;
  readonly externalBytes: number;
  readonly virtualBytes: number | undefined;
  readonly openDescriptors: number | undefined;
  readonly maxDescriptors: number | undefined;
  readonly threads: number | undefined;
}

/** Reads the current values, which takes well under a millisecond. */
export function readProcessStats(): ProcessStats {
  const { user, system } = process.cpuUsage();
  const heap = getHeapStatistics();
  const status = readProc("status");
  const virtualKb = /^VmSize:\s+(\d+) kB$/m.exec(status)?.[1];
  const threads = /^Threads:\s+(\d+)$/m.exec(status)?.[1];
  const descriptors = readDescriptors();
  return {
    cpuSeconds: (user + system) / 1e6,
    residentBytes: residentBytes(),
    heapUsedBytes: heap.used_heap_size,
    externalBytes: heap.external_memory,
    virtualBytes: virtualKb === undefined ? undefined : Number(virtualKb) * 1_024,
    openDescriptors: descriptors?.open,
    maxDescriptors: descriptors?.max,
    threads: threads === undefined ? undefined : Number(threads),
  };
}

/** Returns the resident memory. Linux without /proc can report only its peak. */
export function residentBytes(): number {
  try {
    return process.memoryUsage.rss();
  } catch {
    return process.resourceUsage().maxRSS * 1_024;
  }
}

export interface Descriptors {
  readonly open: number;
  readonly max: number;
}

/**
 * Returns the number of open descriptors and their limit. Returns undefined if there is no /proc,
 * or no free descriptor to read it with.
 */
export function readDescriptors(): Descriptors | undefined {
  const limit = /^Max open files\s+(\d+)/m.exec(readProc("limits"))?.[1];
  if (limit === undefined) return undefined;
  try {
    // Since Linux 6.2, the size of this directory is the number of descriptors. Earlier kernels
    // report 0.
    const open = statSync("/proc/self/fd").size || readdirSync("/proc/self/fd").length;
    return { open, max: Number(limit) };
  } catch {
    return undefined;
  }
}

/** Returns a file from /proc/OWNER, or "" if it cannot be read. */
function readProc(name: string, owner = "self"): string {
  try {
    return readFileSync(`/proc/${owner}/${name}`, "utf8");
  } catch {
    return "";
  }
}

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

/**
 * Counts the bytes read from a disk, as opposed to the kernel's page cache. Only Linux reports this.
 * Elsewhere, the counters stay at 0. Each call takes some tens of microseconds.
 */
export interface DiskReadCounters {
  ofThread(): number;
  ofProcess(): number;
}

export const systemDiskReadCounters: DiskReadCounters = {
  ofThread: () => readBytesIn("thread-self"),
  ofProcess: () => readBytesIn("self"),
};

function readBytesIn(owner: "self" | "thread-self"): number {
  return Number(/^read_bytes: (\d+)/m.exec(readProc("io", owner))?.[1] ?? 0);
}
