// Describes the machine that a benchmark ran on. The description covers what affects the results
// and omits anything that identifies the machine.
import {
  closeSync,
  fdatasyncSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  writeSync,
} from "node:fs";
import { availableParallelism, cpus, release, tmpdir, totalmem } from "node:os";
import { join } from "node:path";
import { reclaimedPages } from "./page-cache.mjs";
import { median } from "./report.mjs";

const syncSamples = 200;

export function describeMachine() {
  const memory = Math.round(totalmem() / 1024 ** 3);
  return [
    `${availableParallelism()} cores (${cpus()[0]?.model.trim() ?? "unknown"}), ${memory} GiB of memory`,
    `Linux ${release().split("-")[0]}, ${fileSystem()}, a 4 KiB write with fdatasync takes ${syncMicros()} µs (median)`,
    `Node ${process.versions.node}`,
  ];
}

/**
 * Returns a function that reports how the machine has interfered since this call: the share of CPU
 * time that the hypervisor withheld, and the number of pages reclaimed from the page cache.
 */
export function watchInterference() {
  // The eighth counter is the steal time, and the later ones repeat parts of the first two.
  const readTicks = () => readFileSync("/proc/stat", "utf8").split(/\s+/, 9).slice(1);
  const [ticksBefore, pagesBefore] = [readTicks(), reclaimedPages()];
  return () => {
    const ticks = readTicks().map((count, at) => count - ticksBefore[at]);
    const stealPercent = Math.round((100 * ticks[7]) / ticks.reduce((sum, count) => sum + count));
    return { stealPercent, reclaimedPages: reclaimedPages() - pagesBefore };
  };
}

/** Returns the median time, in microseconds, to overwrite 4 KiB in place and call fdatasync. */
export function syncMicros() {
  const folder = mkdtempSync(join(tmpdir(), "bench-sync-"));
  try {
    const file = openSync(join(folder, "file"), "w");
    const block = Buffer.alloc(4096, 1);
    const times = [];
    for (let index = 0; index < syncSamples; index += 1) {
      const startedAt = performance.now();
      writeSync(file, block, 0, block.length, 0);
      fdatasyncSync(file);
      times.push((performance.now() - startedAt) * 1000);
    }
    closeSync(file);
    return Math.round(median(times));
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

/** Returns the type of the file system that holds the temporary directory. */
function fileSystem() {
  const mounts = readFileSync("/proc/mounts", "utf8")
    .split("\n")
    .map((line) => line.split(" "))
    .filter(
      ([, point]) =>
        point && (tmpdir() === point || tmpdir().startsWith(point === "/" ? "/" : `${point}/`)),
    )
    .sort((a, b) => b[1].length - a[1].length);
  return mounts[0]?.[2] ?? "unknown file system";
}
