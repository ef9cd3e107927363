// Finds the files that a worker has written into a release. A file counts if its inode has changed
// since the installation, which also covers a file that was moved in with an old modification time.
// Every such file matters, unless the owner has listed it in `discard`.

import type { Stats } from "node:fs";
import { dirname, join } from "node:path";
import { syncFolderIfPossible } from "../../../io/disk/durable-folder.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";
import { moveEntry, withDurableParents } from "./move-entries.ts";

export interface InstalledRelease {
  readonly path: string;
  /** When the release became complete, on the file system's clock. */
  readonly installedAt: number;
  readonly isInUse: boolean;
  /** Whether the agent's directory has been copied since, which has changed every inode. */
  readonly isCopied?: boolean;
  /** The files that the agent has copied in from other releases, by relative path. */
  readonly carried: Map<string, CarriedAsset>;
  /** Matches the written files that the worker can do without. */
  readonly discard?: readonly Pick<RegExp, "test">[];
}

export interface CarriedAsset {
  /** The change time of the copy's inode, or 0 if the copy may not have arrived. */
  readonly copiedAt: number;
  /** The copy's modification time, which still identifies it after an interrupted move or removal. */
  readonly modifiedAt?: number | undefined;
  readonly bytes: number;
  expiresAt: number;
}

const maxNames = 5;
/** SQLite appends these to the name of a database. The first two can hold part of its state. */
export const journalSuffixes = ["-journal", "-wal", "-shm"];
export const journalFile = /-(journal|wal|shm)$/;
const databaseHeader = "SQLite format 3\0";

/**
 * Returns up to five places in which the worker has written data: SQLite databases, other files at
 * the top, and the directories of the remaining files. With `below`, it looks only at that path,
 * where discarded files count too. `counts` can restrict the search further.
 */
export async function findWritten(
  disk: TreeDisk,
  release: InstalledRelease,
  below?: string,
  counts: (name: string, isDatabase: boolean) => boolean = () => true,
): Promise<string[]> {
  const found = new Set<string>();
  await disk.walkTree(release.path, async (path, stats, entry) => {
    if (found.size === maxNames || [...found].some((it) => it.endsWith("/") && path.startsWith(it)))
      return false;
    const base = path.replace(journalFile, "");
    const isWanted =
      below === undefined ? !isDiscarded(release, path) : isWithin(path, below) || base === below;
    if (!isWanted) return below !== undefined && isWithin(below, path);
    if (!isWritten(release, path, stats)) return true;
    // In WAL mode, the database file itself may be unchanged. A mere reader leaves the WAL empty.
    const isDatabase = await disk.startsWith(entry.replace(journalFile, ""), databaseHeader);
    if (isDatabase && base !== path && (stats.size === 0 || path.endsWith("-shm"))) return false;
    const name = isDatabase ? base : path;
    if (counts(name, isDatabase)) found.add(isDatabase ? name : name.replace(/\/[^/]+$/, "/"));
    return false;
  });
  return [...found];
}

/** Durably saves the files that the worker has written. `makeTarget` is called if there are any. */
export async function saveWritten(
  disk: TreeDisk,
  release: InstalledRelease,
  makeTarget: () => Promise<string>,
): Promise<void> {
  let target: string | undefined;
  const folders = new Set<string>();
  await disk.walkTree(release.path, async (name, stats, entry) => {
    if (isDiscarded(release, name)) return false;
    // A WAL is useless without its database, which may be unchanged.
    const wal = stats.isFile() ? await disk.statEntry(`${entry}-wal`) : undefined;
    if (![stats, wal].some((it) => it && isWritten(release, name, it))) return true;
    target ??= await makeTarget();
    // A hard link leaves the release intact, in case its removal is interrupted.
    await disk.withEntry(target, name, (saved) =>
      (disk.link ?? disk.rename)(entry, saved).catch(() => disk.rename(entry, saved)),
    );
    for (let at = name; at !== "."; at = dirname(at)) folders.add(join(target, dirname(at)));
    return false;
  });
  for (const folder of folders) await syncFolderIfPossible(disk, folder);
}

/**
 * Moves the files that the worker has written below the path `below` into the directory `target`.
 * If any of them exists there, it moves none and returns false, because mixing the files of two
 * databases would corrupt them.
 */
export async function mergeWritten(
  disk: TreeDisk,
  release: InstalledRelease,
  below: string,
  target: string,
): Promise<boolean> {
  const forEachFile = (act: (from: string, to: string) => Promise<void>) =>
    disk.walkTree(release.path, async (name, stats, entry) => {
      if (!name.startsWith(`${below}/`)) return isWithin(below, name);
      if (!isWritten(release, name, stats)) return true;
      await withDurableParents(disk, target, name.slice(below.length + 1), (to) => act(entry, to));
      return false;
    });
  let hasCollision = false;
  await forEachFile(async (_, to) => {
    hasCollision ||= (await disk.statEntry(to)) !== undefined;
  });
  if (!hasCollision) await forEachFile((from, to) => moveEntry(disk, from, to));
  return !hasCollision;
}

export function isWritten(release: InstalledRelease, name: string, stats: Stats): boolean {
  const carried = release.carried.get(name);
  if (carried?.modifiedAt === stats.mtimeMs) return false;
  const since = carried?.copiedAt ?? release.installedAt;
  return stats.isFile() && (release.isCopied ? stats.mtimeMs : stats.ctimeMs) > since;
}

export function isWithin(path: string, directory: string): boolean {
  return `${path}/`.startsWith(`${directory}/`);
}

function isDiscarded({ discard = [] }: InstalledRelease, path: string): boolean {
  const name = path.replace(journalFile, "");
  return discard.some((pattern) => pattern.test(name) || pattern.test(path));
}
