// Unpacks an archive into a new directory.
//
// Symbolic links are created last, so nothing is ever written through one, even on a file system
// that treats two different names as the same. The owners, times and special mode bits in the
// archive are ignored.

import { execFile } from "node:child_process";
import { type FileHandle, lchown, link, mkdir, open, symlink } from "node:fs/promises";
import { join } from "node:path";
import { promisify } from "node:util";
import { systemDisk } from "../disk/disk.ts";
import { platform } from "../platform/platform.ts";
import { type ArchiveEntry, ArchiveError, type ArchiveLimits, quote } from "./archive-rules.ts";
import { type Chunks, readArchive } from "./read-archive.ts";

export interface UnpackOptions extends ArchiveLimits {
  /** The owner of all entries. Only root may set it. Default: the user of this process. */
  readonly owner?: { readonly uid: number; readonly gid: number } | undefined;
  readonly signal?: AbortSignal;
}

/** With more entries than this, one sync of the file system is faster than a sync of each. */
const maxSingleSyncs = 200;

/**
 * Creates `directory`, which only its owner may enter, and resolves when its contents are durable.
 * Rejects with an ArchiveError or a system error, and the caller must then remove the directory.
 */
export async function unpackArchive(
  source: Chunks,
  directory: string,
  options: UnpackOptions,
): Promise<void> {
  const { owner, signal } = options;
  const entries: ArchiveEntry[] = [];
  let file: FileHandle | undefined;
  await mkdir(directory, { mode: 0o700 });
  try {
    for await (const part of readArchive(source, options)) {
      signal?.throwIfAborted();
      if (part.type === "data") {
        await file?.writeFile(part.bytes);
        continue;
      }
      await file?.close();
      entries.push(part);
      file = part.type === "symlink" ? undefined : await create(part, directory);
    }
  } finally {
    await file?.close();
  }
  for (const entry of entries) {
    if (entry.type === "symlink") await create(entry, directory);
    if (owner) await lchown(join(directory, entry.path), owner.uid, owner.gid);
  }
  if (owner) await lchown(directory, owner.uid, owner.gid);
  await sync(directory, entries);
}

/** Creates the entry. For a file, it returns the open handle. */
async function create(entry: ArchiveEntry, directory: string): Promise<FileHandle | undefined> {
  const path = join(directory, entry.path);
  try {
    if (entry.type === "file") return await open(path, "wx", entry.isExecutable ? 0o755 : 0o644);
    if (entry.type === "directory") await mkdir(path, { mode: 0o755 });
    else if (entry.type === "symlink") await symlink(entry.target, path);
    else await link(join(directory, entry.target), path);
    return undefined;
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "EPERM" && entry.type === "symlink") {
      throw new ArchiveError(
        `this system refuses to create the link ${quote(entry.path)}. Windows requires Developer Mode or an administrator for that`,
      );
    }
    if (code !== "EEXIST") throw error;
    throw new ArchiveError(
      `this file system cannot distinguish ${quote(entry.path)} from another of its paths`,
    );
  }
}

async function sync(directory: string, entries: readonly ArchiveEntry[]): Promise<void> {
  const mayUseOneSync = platform.hasFileSystemSync && entries.length > maxSingleSyncs;
  if (mayUseOneSync && (await syncFileSystem(directory))) return;
  for (const { type, path } of entries) {
    if (type === "directory") await systemDisk.syncFolder(join(directory, path));
    if (type !== "file") continue;
    const file = await open(join(directory, path), "r+");
    await file.sync().finally(() => file.close());
  }
  await systemDisk.syncFolder(directory);
}

/** Returns false if the system has no `sync` command that can do this. */
export function syncFileSystem(directory: string): Promise<boolean> {
  return promisify(execFile)("sync", ["-f", directory]).then(
    () => true,
    () => false,
  );
}
