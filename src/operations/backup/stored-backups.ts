// Verifies and merges backups in any storage. Both tasks read pages out of order, so they work on
// local copies.

import { mapConcurrently } from "../../base/async/concurrently.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { BackupError } from "./backup-errors.ts";
import type { Backups, Chain } from "./chain.ts";
import { checkDatabase } from "./check-database.ts";
import { type FullBackup, readFullBackup } from "./full-backup.ts";
import { type MergedBackup, type MergeRequest, mergeBackups } from "./merge-backups.ts";
import { readBackups } from "./read-backups.ts";
import type { OnRestoreProgress } from "./restore-data-dir.ts";
import { isS3Url } from "./s3/s3-url.ts";
import { diskWithCopies } from "./storage.ts";
import type { Storages } from "./storages.ts";

const maxConcurrentDownloads = 4;

/** Reads every backup completely. Those that fail a check are listed in `damaged`. */
export async function readAndCheck(storages: Storages, paths: readonly string[]): Promise<Backups> {
  const backups = await readBackups(await storages.list(paths));
  const fulls: FullBackup[] = [];
  const damaged = [...backups.damaged];
  for (const full of backups.fulls) {
    try {
      await checkFull(storages, full.path);
      fulls.push(full);
    } catch (error) {
      if (!(error instanceof BackupError)) throw error;
      damaged.push({ path: full.path, error });
    }
  }
  return { ...backups, fulls, damaged };
}

/** Checks a local copy, because the check reads the pages several times and out of order. */
async function checkFull(storages: Storages, path: string): Promise<void> {
  const local = await (await storages.of(path)).fetch(path, () => storages.scratch.newPath());
  try {
    const disk = diskWithCopies(new Map([[path, local]]));
    await readFullBackup(disk, path, { verify: true });
    await checkDatabase(disk, path);
  } finally {
    if (local !== path) await systemDisk.remove(local);
  }
}

/** Merges a chain. Backups that are not local are first downloaded to the paths that `copy` gives. */
export async function mergeStored(
  storages: Pick<Storages, "of">,
  request: MergeRequest,
  copy: () => Promise<string>,
  onProgress?: OnRestoreProgress,
): Promise<MergedBackup> {
  const { full, increments } = request.chain;
  const { totalBytes, remoteBytes } = sizesOf(request.chain);
  const copies = new Map<string, string>();
  let fetchedBytes = 0;
  const onBytes = (count: number) => {
    fetchedBytes += count;
    onProgress?.(fetchedBytes, remoteBytes, "downloading");
  };
  try {
    if (remoteBytes > 0) onBytes(0);
    await mapConcurrently([full, ...increments], maxConcurrentDownloads, async ({ path }) => {
      copies.set(path, await (await storages.of(path)).fetch(path, copy, onBytes));
    });
    const onMerged = (bytes: number) => onProgress?.(bytes, totalBytes, "merging");
    onMerged(0);
    return await mergeBackups(diskWithCopies(copies), { ...request, onProgress: onMerged });
  } finally {
    for (const [path, local] of copies) if (local !== path) await systemDisk.remove(local);
  }
}

export function sizesOf({ full, increments }: Chain): { totalBytes: number; remoteBytes: number } {
  const sizes = { totalBytes: 0, remoteBytes: 0 };
  for (const { path, sizeBytes } of [full, ...increments]) {
    sizes.totalBytes += sizeBytes;
    if (isS3Url(path)) sizes.remoteBytes += sizeBytes;
  }
  return sizes;
}
