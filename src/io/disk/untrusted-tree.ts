// Works in a directory tree that another user's running program can change, without following a
// symbolic link in it. Linux addresses each directory through its descriptor, so replacing it with
// a link has no effect. Other systems have no such paths, and only check before they enter.

import { randomUUID } from "node:crypto";
import { constants, existsSync, renameSync, type Stats, symlinkSync } from "node:fs";
import {
  chmod,
  lchown,
  lstat,
  lutimes,
  mkdir,
  open,
  readdir,
  readlink,
  rename,
  rm,
  rmdir,
  stat,
  unlink,
  writeFile,
} from "node:fs/promises";
import { dirname, join } from "node:path";

export interface Owner {
  readonly uid: number;
  readonly gid: number;
}

const descriptors = "/proc/self/fd";
const hasDescriptorPaths = existsSync(descriptors);
/** A walk holds one descriptor for each level, and fails in a deeper tree. */
const maxDepth = 100;

/**
 * Calls `use` with a safe path to the entry `relative` below `root`. The entry itself may be a link
 * or missing. Missing parents are created with the owner of their own parent.
 */
export function withEntry<Result>(
  root: string,
  relative: string,
  use: (path: string) => Promise<Result>,
): Promise<Result> {
  const [name = "", ...rest] = relative.split("/");
  return enter(root, async (directory, owner) => {
    const path = join(directory, name);
    if (rest.length === 0) return use(path);
    if (!(await statEntry(path))) {
      await mkdir(path);
      if (process.getuid?.() === 0) await lchown(path, owner.uid, owner.gid);
    }
    return withEntry(path, rest.join("/"), use);
  });
}

/** Visits the entries below `root`, and enters the directories for which `visit` returns true. */
export function walkTree(
  root: string,
  visit: (relative: string, stats: Stats, path: string) => boolean | Promise<boolean>,
  parents: readonly string[] = [],
): Promise<void> {
  return enter(root, async (directory) => {
    if (parents.length > maxDepth) throw new Error(`${parents[0]} has over ${maxDepth} levels`);
    for (const name of await readdir(directory)) {
      const [path, names] = [join(directory, name), [...parents, name]];
      const stats = await statEntry(path);
      if (stats && (await visit(names.join("/"), stats, path)) && stats.isDirectory()) {
        await walkTree(path, visit, names);
      }
    }
  }).catch(ignoreMissing);
}

/**
 * Gives the entries of the tree's present owner to `owner`, if this process is root. The top changes
 * last, so that a later call completes an interrupted one. The entries of `strayUids` change too, for
 * an interrupted call that had another target.
 */
export async function transferTree(
  root: string,
  { uid, gid }: Owner,
  strayUids: readonly number[] = [],
): Promise<void> {
  const from = [(await lstat(root)).uid, ...strayUids].filter((it) => it !== uid);
  if (process.getuid?.() !== 0 || from.length === 0) return;
  await walkTree(root, async (_, stats, path) => {
    if (from.includes(stats.uid)) await lchown(path, uid, gid).catch(ignoreMissing);
    return true;
  });
  await lchown(root, uid, gid);
}

/**
 * Removes an entry and everything below it. Unlike `rm`, it cannot be diverted by a new link. Entries
 * below `maxDepth` are first moved to the top, because the process would run out of descriptors.
 */
export async function removeTree(
  path: string | Buffer,
  depth = 0,
  moveToTop?: (entry: Buffer) => Promise<void>,
): Promise<void> {
  if (!hasDescriptorPaths) return rm(path, { recursive: true, force: true });
  const stats = await statEntry(path);
  if (!stats?.isDirectory()) return unlink(path).catch(ignoreMissing);
  // Go, for example, makes its modules read-only. Root needs no mode, and must not follow a link.
  if (process.getuid?.() !== 0 && ~stats.mode & 0o700) await chmod(path, 0o700);
  if (depth > maxDepth) return moveToTop?.(Buffer.from(path));
  await enter(path, async (directory) => {
    // A name need not be valid UTF-8.
    const pathOf = (name: Buffer) => Buffer.concat([Buffer.from(`${directory}/`), name]);
    const entries = (await readdir(directory, "buffer")).map(pathOf);
    const moveHere = (entry: Buffer) => {
      const moved = pathOf(Buffer.from(randomUUID()));
      return rename(entry, moved).then(() => void entries.push(moved));
    };
    for (const entry of entries) await removeTree(entry, depth + 1, moveToTop ?? moveHere);
  });
  await rmdir(path);
}

/** Copies a file to the trusted path `to`. Rejects unless it is still the file of `stats`. */
export async function copyEntry(
  from: string,
  stats: Stats,
  to: string,
  owner: Owner,
): Promise<void> {
  const file = await open(from, constants.O_NOFOLLOW | constants.O_NONBLOCK);
  try {
    const { ino, ctimeMs } = await file.stat();
    if (ino !== stats.ino || ctimeMs !== stats.ctimeMs) throw new Error("a file has been replaced");
    await writeFile(to, file.createReadStream({ end: stats.size }), { mode: 0o644, flush: true });
  } finally {
    await file.close();
  }
  if (process.getuid?.() === 0) await lchown(to, owner.uid, owner.gid);
}

/** Gives the trusted path `to` the owner, mode and times of `stats`, as far as its file system can. */
export async function copyAttributes(stats: Stats, to: string): Promise<void> {
  if (process.getuid?.() === 0) await lchown(to, stats.uid, stats.gid);
  if (!stats.isSymbolicLink()) await chmod(to, stats.mode & 0o1777).catch(() => undefined);
  await lutimes(to, stats.atimeMs / 1000, stats.mtimeMs / 1000).catch(() => undefined);
}

/** Returns the first `maxBytes` of a file as text. It neither follows a link nor blocks. */
export async function readEntry(path: string, maxBytes: number): Promise<string> {
  const file = await open(path, constants.O_NOFOLLOW | constants.O_NONBLOCK);
  const reading = file.read(Buffer.alloc(maxBytes), 0, maxBytes, 0).finally(() => file.close());
  const { buffer, bytesRead } = await reading;
  return buffer.toString("utf8", 0, bytesRead);
}

/** Whether the entry is a file that begins with `text`. */
export async function startsWith(path: string, text: string): Promise<boolean> {
  return (await readEntry(path, Buffer.byteLength(text)).catch(() => undefined)) === text;
}

/** Atomically replaces the entry with a private file of the directory's owner, or removes it. */
export async function replaceEntry(path: string, text: string | undefined): Promise<void> {
  const part = `${path}.part`;
  await unlink(text === undefined ? path : part).catch(ignoreMissing);
  if (text === undefined) return;
  await writeFile(part, text, { flag: "wx", mode: 0o600, flush: true });
  const { uid, gid } = await stat(dirname(path));
  if (process.getuid?.() === 0) await lchown(part, uid, gid);
  await rename(part, path);
}

/** Lets only its owner enter the directory. Rejects if it is a link. */
export function makePrivate(path: string): Promise<void> {
  return enter(path, (directory) => chmod(directory, 0o700));
}

/** Describes the entry itself if it is a link. Returns undefined if it is missing. */
export function statEntry(path: string | Buffer): Promise<Stats | undefined> {
  return lstat(path).catch(ignoreMissing);
}

export async function isLinkTo(path: string, target: string): Promise<boolean> {
  return (await readlink(path).catch(() => "")).replace(/\\$/, "") === target;
}

/**
 * Links `path` to `target`, after moving the present entry to `moveTo`. The calls are
 * synchronous, so that a running program misses the path for only microseconds. Windows gets a
 * junction, which needs no privilege.
 */
export function replaceWithLink(path: string, target: string, moveTo?: string): void {
  if (moveTo !== undefined) renameSync(path, moveTo);
  try {
    symlinkSync(target, path, "junction");
  } catch (error) {
    // A long link needs a block, which a full disk lacks. The program must not lose the entry then.
    if (moveTo !== undefined && (error as NodeJS.ErrnoException).code !== "EEXIST")
      renameSync(moveTo, path);
    throw error;
  }
}

async function enter<Result>(
  path: string | Buffer,
  use: (directory: string, owner: Owner) => Promise<Result>,
): Promise<Result> {
  const stats = await lstat(path);
  if (!stats.isDirectory()) throw new Error("the path leads through a link or a file");
  if (!hasDescriptorPaths) return use(String(path), stats);
  const handle = await open(path, constants.O_DIRECTORY | constants.O_NOFOLLOW);
  const directory = `${descriptors}/${handle.fd}`;
  try {
    return await use(directory, stats);
  } catch (error) {
    // The descriptor's path would mean nothing to the reader of the message.
    if (error instanceof Error && error.message.includes(directory))
      error.message = error.message.replace(new RegExp(`${directory}\\b`, "g"), () => String(path));
    throw error;
  } finally {
    await handle.close();
  }
}

function ignoreMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code !== "ENOENT") throw error;
}
