// Creates directories that survive a power failure. Syncing a file and its directory is not enough,
// because the entry of a new directory is durable only once its parent has been synced as well.
//
// Every level is synced, even if it exists. A process that was killed between mkdir and the sync, or
// a script that has just run `mkdir -p`, leaves directories that look the same as durable ones.

import { dirname, normalize } from "node:path";
import type { Disk } from "./disk.ts";

/**
 * The errors of a directory that this process may not read, or whose file system cannot sync it.
 * Such ancestors are common, for example a home directory with mode 0711 or a read-only root. On
 * ext4, XFS and Btrfs, the sync of a new directory below one also commits its creation.
 */
const cannotSync: ReadonlySet<string | undefined> = new Set([
  "EACCES",
  "EPERM",
  "EROFS",
  "EINVAL",
  "ENOTSUP",
  "EBUSY",
  "ERR_ACCESS_DENIED",
]);

/**
 * Creates the directory if necessary, and syncs it and all of its ancestors. If the caller knows that
 * an ancestor is durable, it names that as `durableAncestor`, and nothing above it is synced.
 */
export async function makeDurableFolder(
  disk: Disk,
  folder: string,
  durableAncestor?: string,
): Promise<void> {
  await disk.makeFolder(folder);
  const last = durableAncestor && normalize(durableAncestor);
  for (let path = normalize(folder); ; path = dirname(path)) {
    await syncFolderIfPossible(disk, path);
    if (path === last || path === dirname(path)) return;
  }
}

/** Syncs a directory, unless this process may not read it or its file system cannot sync it. */
export async function syncFolderIfPossible(disk: Disk, folder: string): Promise<void> {
  await disk.syncFolder(folder).catch((error: NodeJS.ErrnoException) => {
    if (!cannotSync.has(error.code)) throw error;
  });
}
