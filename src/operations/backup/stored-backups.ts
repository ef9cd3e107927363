// Verifies and merges backups in any storage. Both tasks read pages out of order, so they work on
// local copies.

import { mapConcurrently } from "../../base/async/concurrently.ts";
import { systemDisk } from "../../io/disk/disk.ts";
import { BackupError, withBackupErrors } from "./backup-errors.ts";
import type { Backups } from "./chain.ts";
import { checkDatabase } from "./check-database.ts";
import { type FullBackup, readFullBackup } from "./full-backup.ts";
import { type MergedBackup, type MergeRequest, mergeBackups } from "./merge-backups.ts";
import { readBackups } from "./read-backups.ts";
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
export function mergeStored(
  storages: Storages,
  request: MergeRequest,
  copy: () => Promise<string>,
): Promise<MergedBackup> {
  return withBackupErrors(async () => {
    const { full, increments } = request.chain;
    const copies = new Map<string, string>();
    await mapConcurrently([full, ...increments], maxConcurrentDownloads, async ({ path }) => {
      copies.set(path, await (await storages.of(path)).fetch(path, copy));
    });
    const merged = await mergeBackups(diskWithCopies(copies), request);
    for (const [path, local] of copies) if (local !== path) await systemDisk.remove(local);
    return merged;
  });
}
