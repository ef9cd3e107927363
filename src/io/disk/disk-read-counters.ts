// Counts the reads that reached a disk, as opposed to the kernel's page cache. Only Linux reports
// this. Elsewhere, the counters stay at 0.

import { readFileSync } from "node:fs";

/** Both functions return bytes, and take some tens of microseconds. */
export interface DiskReadCounters {
  ofThread(): number;
  ofProcess(): number;
}

export const systemDiskReadCounters: DiskReadCounters = {
  ofThread: () => readBytesIn("/proc/thread-self/io"),
  ofProcess: () => readBytesIn("/proc/self/io"),
};

function readBytesIn(path: string): number {
  try {
    return Number(/^read_bytes: (\d+)/m.exec(readFileSync(path, "utf8"))?.[1] ?? 0);
  } catch {
    return 0;
  }
}
