// What the operating system tells of this process. What a system does not tell (no /proc) is undefined.

import { readdirSync, readFileSync, statSync } from "node:fs";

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

/** Reads all of it now; takes well under a millisecond. */
export function readProcessStats(): ProcessStats {
  const { user, system } = process.cpuUsage();
  const memory = process.memoryUsage();
  const status = readProc("status");
  const virtualKb = /^VmSize:\s+(\d+) kB$/m.exec(status)?.[1];
  const threads = /^Threads:\s+(\d+)$/m.exec(status)?.[1];
  const descriptors = readDescriptors();
  return {
    cpuSeconds: (user + system) / 1e6,
    residentBytes: memory.rss,
    heapUsedBytes: memory.heapUsed,
    externalBytes: memory.external,
    virtualBytes: virtualKb === undefined ? undefined : Number(virtualKb) * 1_024,
    openDescriptors: descriptors?.open,
    maxDescriptors: descriptors?.max,
    threads: threads === undefined ? undefined : Number(threads),
  };
}

export interface Descriptors {
  readonly open: number;
  readonly max: number;
}

/** Undefined also when none is left to ask with. */
export function readDescriptors(): Descriptors | undefined {
  const limit = /^Max open files\s+(\d+)/m.exec(readProc("limits"))?.[1];
  if (limit === undefined) return undefined;
  try {
    // From Linux 6.2 on the folder's size is their number; before, it is 0.
    const open = statSync("/proc/self/fd").size || readdirSync("/proc/self/fd").length;
    return { open, max: Number(limit) };
  } catch {
    return undefined;
  }
}

/** Empty where there is no /proc. */
function readProc(name: string): string {
  try {
    return readFileSync(`/proc/self/${name}`, "utf8");
  } catch {
    return "";
  }
}
