// Earlier versions did not record when they installed a release.

import type { TreeDisk } from "../../../../io/disk/tree-disk.ts";

/** An instance needs longer than this to start and to receive data. */
const maxPauseMs = 250;

/** Returns the end of the first burst of changes in the release, which is its unpacking. */
export async function estimateInstallation(disk: TreeDisk, path: string): Promise<number> {
  const times: number[] = [];
  await disk.walkTree(path, (_, stats) => {
    if (stats.isFile()) times.push(stats.ctimeMs);
    return true;
  });
  times.sort((a, b) => a - b);
  return times.find((time, at) => (times[at + 1] ?? Infinity) - time > maxPauseMs) ?? 0;
}
