// The places that hold backups: the local file system and S3. The backup commands use only this
// interface, so both get the same chains, checks and retention. A path is a local path or an s3://
// URL, and a folder is a directory or an S3 prefix.

import { basename, dirname, join } from "node:path";
import { OperationError } from "../../base/operation-error.ts";
import { StatusError } from "../../base/status.ts";
import { isDirectory } from "../../io/disk/directory-access.ts";
import { type Disk, systemDisk } from "../../io/disk/disk.ts";
import { makeDurableFolder } from "../../io/disk/durable-folder.ts";
import { type DirectoryLock, lockDirectory } from "../../io/lock/directory-lock.ts";
import { type BackupName, hasBackupSuffix, type Marked, marks } from "./backup-names.ts";

export interface StoredFile extends Marked {
  readonly storage: Storage;
  readonly path: string;
  /** Changes if the file is replaced. A listing may omit the version and the time. */
  readonly version?: string;
  readonly modifiedMs?: number | undefined;
  /** True if the file may belong to another program, so that it is no fault if it is not a backup. */
  readonly mayBeForeign?: boolean;
}

export interface Storage {
  /** Reports whether `path` is a folder, or names one that a backup should create. */
  isFolder(path: string): Promise<boolean>;
  pathIn(folder: string, name: string): string;
  /** Returns the possible backups directly in a folder, or the file itself if `path` is not one. */
  list(path: string): Promise<StoredFile[]>;
  /** Calls `use` with a disk on which it can read `path`. */
  read<Result>(path: string, use: (disk: Disk) => Promise<Result>): Promise<Result>;
  /**
   * Resolves to a local file with the contents of `path`. It writes `copy` if it needs one, and
   * calls `onBytes` with the size of each piece that it has downloaded.
   */
  fetch(path: string, copy: () => Promise<string>, onBytes?: (n: number) => void): Promise<string>;
  /** Resolves to the local file in which to prepare `path`. */
  stage(path: string): Promise<string>;
  /**
   * Atomically makes a staged file visible as `path`. Resolves to false if that file exists and
   * `replaces` is false.
   */
  publish(staged: string, path: string, replaces: boolean): Promise<boolean>;
  remove(path: string): Promise<void>;
  /** Creates the folder, and excludes other writers where that is possible. */
  lock(folder: string): Promise<DirectoryLock>;
  /** Frees the space of the unfinished uploads that `isObsolete` selects, and of very old ones. */
  abortUploads(folder: string, isObsolete: (name: BackupName) => boolean): Promise<void>;
  /** The current time on the clock that dates the files. */
  nowMs(): number;
}

export const localStorage: Storage = {
  async isFolder(path) {
    if ((await isDirectory(path)) || path.endsWith("/")) return true;
    // A path that does not exist and has no extension names a directory to create.
    return !(await systemDisk.exists(path)) && !/\.\w+$/.test(basename(path));
  },
  pathIn: (folder, name) => join(folder, name),
  async list(path) {
    if (!(await isDirectory(path))) return [{ storage: this, path }];
    const names = new Set(await systemDisk.list(path));
    const files = [...names].filter(hasBackupSuffix);
    return files.map((name) => withMark({ storage: this, path: join(path, name) }, names));
  },
  read: (_, use) => use(systemDisk),
  fetch: async (path) => path,
  stage: async (path) => path,
  async publish(staged, path, replaces) {
    if (staged === path) return true;
    if (!replaces && (await systemDisk.exists(path))) return false;
    await systemDisk.rename(staged, path);
    await systemDisk.syncFolder(dirname(path));
    return true;
  },
  async remove(path) {
    await systemDisk.remove(path);
    // Retention relies on the order of its removals, also after a power failure.
    await systemDisk.syncFolder(dirname(path));
  },
  async lock(folder) {
    await makeDurableFolder(systemDisk, folder);
    return lockDirectory(folder).catch((error) => {
      if (!(error instanceof StatusError)) throw error;
      throw new OperationError(`another backup to ${folder} is in progress`);
    });
  },
  abortUploads: async () => {},
  nowMs: () => Date.now(),
};

/** Finds the marks among the names in the file's folder. */
export function withMark(file: StoredFile, names: ReadonlySet<string>): StoredFile {
  const name = basename(file.path);
  return {
    ...file,
    ...(names.has(name + marks.rejected.suffix) && { isRejected: true }),
    ...(names.has(name + marks.unconfirmed.suffix) && { isUnconfirmed: true }),
  };
}

/** Returns a disk that reads each path from its local copy, so that errors name the original. */
export function diskWithCopies(copies: ReadonlyMap<string, string>): Disk {
  return {
    ...systemDisk,
    open: (path, mode) => systemDisk.open(copies.get(path) ?? path, mode),
    modifiedAt: async (path) => systemDisk.modifiedAt?.(copies.get(path) ?? path),
  };
}
