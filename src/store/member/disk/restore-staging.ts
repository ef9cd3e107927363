// The staging directory in which a restore builds its result before renaming it into place. It is
// locked while the restore runs and removed last, so one that remains marks an interrupted restore.

import { basename, dirname, join, resolve } from "node:path";
import { Status, StatusError } from "../../../base/status.ts";
import type { Disk } from "../../../io/disk/disk.ts";
import { makeDurableFolder, syncFolderIfPossible } from "../../../io/disk/durable-folder.ts";
import { type DirectoryLock, lockDirectory } from "../../../io/lock/directory-lock.ts";

export interface StagingDependencies {
  readonly disk: Disk;
  readonly lockFolder?: (folder: string, inner?: string) => Promise<DirectoryLock>;
}

export const stagingName = ".restoring";

export function stagingBeside(target: string): string {
  const path = resolve(target);
  return join(dirname(path), `.${basename(path)}${stagingName}`);
}

/** Returns the staging directories that exist beside and inside a data directory. */
export async function findStaging(disk: Disk, dataDir: string): Promise<string[]> {
  const folders: string[] = [];
  for (const folder of [stagingBeside(dataDir), join(dataDir, stagingName)]) {
    // A sandbox may deny access to everything beside the data directory.
    if (await disk.exists(folder).catch(() => false)) folders.push(folder);
  }
  return folders;
}

/**
 * Locks `staging`, discards what a killed restore left there, and calls `use` with an empty
 * directory inside it. Removes `staging` afterwards, unless the repetition of a killed restore fails.
 */
export async function withStaging<Result>(
  staging: string,
  { disk, lockFolder = lockDirectory }: StagingDependencies,
  use: (folder: string) => Promise<Result>,
): Promise<Result> {
  let isUnfinished = await disk.exists(staging);
  await makeDurableFolder(disk, staging);
  const lock = await lockFolder(staging).catch((error: unknown) => {
    if (!(error instanceof StatusError)) throw error;
    const text = `Cannot restore: another restore is using ${staging}. Wait for it, or stop it.`;
    throw new StatusError(Status.FAILED_PRECONDITION, text);
  });
  const folder = join(staging, "files");
  try {
    await disk.remove(folder);
    await disk.makeFolder(folder);
    const result = await use(folder);
    isUnfinished = false;
    return result;
  } finally {
    await disk.remove(folder).finally(() => lock.release());
    if (!isUnfinished) await disk.remove(staging);
    await syncFolderIfPossible(disk, dirname(staging));
  }
}
