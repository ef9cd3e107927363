// Duplicates and moves workers' files, within one mount or across two. No program may be using them.
// A source is removed only after its duplicate is durable, so a power cut leaves at least one copy.

import type { Stats } from "node:fs";
import { dirname, join } from "node:path";
import { syncFolderIfPossible } from "../../../io/disk/durable-folder.ts";
import type { TreeDisk } from "../../../io/disk/tree-disk.ts";

/**
 * Duplicates a file, link or tree with its owners, modes and times. Files become hard links where
 * that is possible. The caller must sync the parent of `to`, and remove `to` after a failure.
 */
export async function cloneEntry(disk: TreeDisk, from: string, to: string): Promise<void> {
  const stats = await disk.statEntry(from);
  if (!stats) return;
  await cloneOne(disk, from, stats, to);
  if (!stats.isDirectory()) return;
  await cloneContents(disk, from, to);
  await disk.copyAttributes(stats, to);
}

/** Like `cloneEntry`, for everything below `from`. The directory `to` exists, and is synced. */
export async function cloneContents(disk: TreeDisk, from: string, to: string): Promise<void> {
  const directories: [string, Stats][] = [];
  await requireTextNames(disk, from);
  await disk.walkTree(from, async (name, stats, entry) => {
    await cloneOne(disk, entry, stats, join(to, name)).catch((error) => {
      // The walk would take this code for an entry that has vanished, and leave the rest out.
      throw error.code === "ENOENT" ? new Error(error.message, { cause: error }) : error;
    });
    if (!stats.isDirectory()) return false;
    await requireTextNames(disk, entry);
    directories.push([join(to, name), stats]);
    return true;
  });
  for (const [directory, stats] of directories.reverse()) {
    await syncFolderIfPossible(disk, directory);
    await disk.copyAttributes(stats, directory);
  }
  await syncFolderIfPossible(disk, to);
}

/**
 * Moves `names` from one directory to another. All files arrive before the first one leaves, so that
 * a crash cannot separate a database from its WAL.
 */
export async function moveEntries(
  disk: TreeDisk,
  from: string,
  names: readonly string[],
  to: string,
): Promise<void> {
  for (const name of names) {
    const [source, target] = [join(from, name), join(to, name)];
    if ((await disk.statEntry(source))?.isDirectory()) await moveEntry(disk, source, target);
    else await cloneEntry(disk, source, target);
  }
  await syncFolderIfPossible(disk, to);
  for (const name of names) await disk.removeTree(join(from, name));
  await syncFolderIfPossible(disk, from);
}

/** Durably moves an entry to a path that does not exist. A copy that fails is removed. */
export async function moveEntry(disk: TreeDisk, from: string, to: string): Promise<void> {
  try {
    await disk.rename(from, to);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== "EXDEV") throw error;
    await cloneEntry(disk, from, to).catch(async (failure) => {
      await disk.removeTree(to);
      throw failure;
    });
  }
  await syncFolderIfPossible(disk, dirname(to));
  await disk.removeTree(from);
}

/** Like `withEntry`, but the parents are durable, even if a killed process has created them. */
export async function withDurableParents<Result>(
  disk: TreeDisk,
  root: string,
  relative: string,
  use: (path: string) => Promise<Result>,
): Promise<Result> {
  return disk.withEntry(root, relative, async (entry) => {
    for (let parent = dirname(relative); parent !== "."; parent = dirname(parent))
      await disk.withEntry(root, parent, (it) => syncFolderIfPossible(disk, dirname(it)));
    return use(entry);
  });
}

/** Sockets and pipes hold no data, and are left out. */
async function cloneOne(disk: TreeDisk, from: string, stats: Stats, to: string): Promise<void> {
  if (stats.isDirectory()) return disk.makeFolder(to);
  if (stats.isSymbolicLink()) disk.replaceWithLink(to, (await disk.readLink(from)) ?? "");
  else if (!stats.isFile() || (await tryLink(disk, from, to))) return;
  else await disk.copyEntry(from, stats, to, stats);
  await disk.copyAttributes(stats, to);
}

async function tryLink(disk: TreeDisk, from: string, to: string): Promise<boolean> {
  try {
    await disk.link?.(from, to);
    return disk.link !== undefined;
  } catch (error) {
    const { code = "" } = error as NodeJS.ErrnoException;
    if (["EXDEV", "EPERM", "ENOTSUP", "EMLINK"].includes(code)) return false;
    throw error;
  }
}

/** A walk skips a name that is not UTF-8, and the removal of the source would then lose that file. */
async function requireTextNames(disk: TreeDisk, directory: string): Promise<void> {
  for (const name of await disk.list(directory)) {
    if (name.includes("\uFFFD") && !(await disk.statEntry(join(directory, name))))
      throw new Error(`the name ${name} in ${directory} is not valid UTF-8. Rename that file`);
  }
}
