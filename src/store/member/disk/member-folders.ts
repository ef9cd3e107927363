// Guards a member's directories. They are locked against other processes while the member runs.

import { join, resolve } from "node:path";
import { Status, StatusError } from "../../../base/status.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { makeDurableFolder } from "../../../io/disk/durable-folder.ts";
import { type DirectoryLock, lockDirectory } from "../../../io/lock/directory-lock.ts";
import { findStaging } from "./restore-staging.ts";

export interface MemberFoldersDependencies {
  /** The file system for the WAL and the snapshot files. */
  readonly disk: Disk;
  /** Locks a directory against other members. Defaults to an inter-process lock on this machine. */
  readonly lockFolder?: (dataDir: string, memberFolder: string) => Promise<DirectoryLock>;
}

/**
 * Makes the data and WAL directories durable, creating them if necessary, and locks them. Rejects with
 * FAILED_PRECONDITION if another process holds a lock.
 */
export async function lockMemberFolders(
  dataDir: string,
  walDir: string | undefined,
  { disk, lockFolder: lock = lockDirectory }: MemberFoldersDependencies,
): Promise<DirectoryLock> {
  const memberFolder = join(dataDir, "member");
  await makeDurableFolder(disk, memberFolder);
  // Keep the lock's files inside member/, so that removing that directory after a crash leaves the
  // data directory empty.
  const data = await lock(dataDir, memberFolder);
  if (
    walDir === undefined ||
    [dataDir, memberFolder].some((one) => resolve(one) === resolve(walDir))
  )
    return data;
  try {
    await makeDurableFolder(disk, walDir);
    const log = await lock(walDir, walDir);
    return { release: () => log.release().finally(() => data.release()) };
  } catch (error) {
    await data.release();
    if (!(error instanceof StatusError)) throw error;
    const text = `Cannot open the log in ${walDir}: another process is using it. Stop that process, or give each member a --wal-dir of its own.`;
    throw new StatusError(error.code, text, { cause: error });
  }
}

/**
 * Rejects if a restore into the directory is unfinished, because the member would start empty. If
 * the member has a log, it removes what a killed restore has left.
 */
export async function requireNoRestore(
  disk: Disk,
  dataDir: string,
  walDir = join(dataDir, "member", "wal"),
): Promise<void> {
  for (const staging of await findStaging(disk, dataDir)) {
    if ((await lastSegmentIn(disk, walDir)) === undefined) {
      const text = `Cannot open data directory ${dataDir}: a restore into it is running or was interrupted. Repeat the restore, or remove ${staging} to start without it.`;
      throw new StatusError(Status.FAILED_PRECONDITION, text);
    }
    // The directory may belong to another user, and it does no harm.
    await disk.remove(staging).catch(() => {});
  }
}

/** Resolves to the path of the log's newest segment, or to undefined if `folder` holds no log. */
export async function lastSegmentIn(disk: Disk, folder: string): Promise<string | undefined> {
  const name = (await disk.list(folder)).findLast((one) => one.endsWith(".wal"));
  return name === undefined ? undefined : join(folder, name);
}

export function logFolderOf({
  dataDir = "",
  walDir,
}: {
  readonly dataDir: string | undefined;
  readonly walDir?: string | undefined;
}): string {
  return walDir ?? join(dataDir, "member", "wal");
}
