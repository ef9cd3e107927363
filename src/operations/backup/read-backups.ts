// Reads the metadata of stored backups, and sorts them into full backups, increments and damaged files.

import { mapConcurrently } from "../../base/async/concurrently.ts";
import { BackupError } from "./backup-errors.ts";
import type { Backups, DamagedBackup } from "./chain.ts";
import { type FullBackup, readFullBackup } from "./full-backup.ts";
import {
  type IncrementInfo,
  isIncrement,
  readIncrement,
  readIncrementMetadata,
} from "./increment-reader.ts";
import type { StoredFile } from "./storage.ts";

export type Backup = FullBackup | IncrementInfo;

export const maxConcurrentReads = 8;

/**
 * Reads each file with `read`. Files that cannot be used are listed in `damaged`, unless they may
 * belong to another program.
 */
export async function readBackups(
  files: readonly StoredFile[],
  read: (file: StoredFile) => Promise<Backup | DamagedBackup> = readBackup,
): Promise<Backups> {
  const results = await mapConcurrently(files, maxConcurrentReads, async (file) => {
    const result = await read(file);
    return "error" in result && file.mayBeForeign ? undefined : result;
  });
  return sortBackups(results.filter((result) => result !== undefined));
}

export function sortBackups(all: readonly (Backup | DamagedBackup)[]): Backups {
  return {
    fulls: all.filter((result) => "compactRevision" in result),
    increments: all.filter((result) => "header" in result),
    damaged: all.filter((result) => "error" in result),
  };
}

/**
 * An increment is verified in full unless `skipsRows` is set, and a full backup only if `verify` is
 * set. Rejects only if the storage fails.
 */
export async function readBackup(
  { storage, path, isRejected, isUnconfirmed }: StoredFile,
  options: { readonly verify: boolean; readonly skipsRows?: boolean } = { verify: false },
): Promise<Backup | DamagedBackup> {
  try {
    return await storage.read<Backup>(path, async (disk) => {
      if (!(await isIncrement(disk, path)))
        return {
          ...(await readFullBackup(disk, path, options)),
          ...(isRejected && { isRejected }),
          ...(isUnconfirmed && { isUnconfirmed }),
        };
      if (options.skipsRows) return readIncrementMetadata(disk, path);
      // Every increment lists all leases, and a folder may hold tens of thousands of increments.
      const { leases: _, ...info } = await readIncrement(disk, path);
      return info;
    });
  } catch (error) {
    if (!(error instanceof BackupError)) throw error;
    return { path, error };
  }
}
