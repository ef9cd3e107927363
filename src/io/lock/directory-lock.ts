// Keeps two processes, or two threads of one, from using the same directory. The operating system
// holds the lock and frees it however the process ends, so a lock can never be stale. The lock
// belongs to the directory's inode, not to its path, and child processes do not inherit it. It does
// not reach other machines, so a network file system must be used from one machine only.
//
// Linux uses two locks. The main one is inside the directory, where its permissions apply and other
// containers see it. It is a flock (flock.ts), or a socket where flock is unavailable
// (socket-lock.ts). The other is a listening socket in the abstract namespace, named after the
// directory's device and inode, which is the only lock that release 0.1.0 knows. Any user can bind
// that name, so it counts only if its holder is root, this user or the directory's owner.
//
// Other systems lock a file as they open it (open-lock.ts).

import { closeSync } from "node:fs";
import { stat } from "node:fs/promises";
import { join } from "node:path";
import { Status, StatusError } from "../../base/status.ts";
import { platform } from "../platform/platform.ts";
import { isLocked } from "./file-locks.ts";
import { type Flock, takeFlock } from "./flock.ts";
import { lockByOpening, openLocked } from "./open-lock.ts";
import { holdSocketName, isHeldBySocket, isNameHeldBy, lockBySocket } from "./socket-lock.ts";

export interface DirectoryLock {
  release(): Promise<void>;
}

/**
 * On Linux this file stays after a release: removing it could remove the file that the next process
 * has just locked.
 */
export const lockFileName = "LOCK";

/**
 * Locks an existing directory. Rejects with FAILED_PRECONDITION if it is locked already. `inner` is
 * a directory inside it that users leave alone, if there is one; Linux locks that and writes
 * nothing. Otherwise a file is locked, never `folder` itself, because users start programs with
 * `flock FOLDER COMMAND`.
 */
export async function lockDirectory(
  folder: string,
  inner?: string,
  remedy = "Stop that process, or choose another --data-dir.",
): Promise<DirectoryLock> {
  const file = join(folder, lockFileName);
  const lock = await (platform.directoryLock === "flock"
    ? lockOnLinux(folder, file, inner)
    : lockByOpening({ folder, file, inner }));
  if (lock === undefined) {
    throw new StatusError(
      Status.FAILED_PRECONDITION,
      `Cannot open data directory ${folder}: another process is using it, perhaps in another container. ${remedy}`,
    );
  }
  // A second release must not close a descriptor whose number has been reused.
  let released: Promise<void> | undefined;
  return { release: () => (released ??= lock.release()) };
}

/**
 * Tries to take an exclusive flock on an existing file. Windows has no lock that would leave the
 * file readable, so it takes none.
 */
export async function lockFile(path: string): Promise<Flock> {
  if (platform.directoryLock === "flock") return takeFlock(path, "existing");
  const opened = platform.hasSharingRules ? "unavailable" : openLocked(path);
  if (typeof opened === "number") return { isHeld: true, release: () => closeSync(opened) };
  return { isHeld: opened === "busy" ? false : undefined, release: () => {} };
}

async function lockOnLinux(
  folder: string,
  file: string,
  inner: string | undefined,
): Promise<DirectoryLock | undefined> {
  const { dev, ino, uid } = await stat(folder);
  const address = `portal-data-${dev}-${ino}`;
  const name = await holdSocketName(`\0${address}`);
  if (!name && (await isNameHeldBy(address, [0, uid, process.geteuid?.()]))) return undefined;
  let held: DirectoryLock | undefined;
  try {
    held = await lockForContainers(folder, file, inner);
  } finally {
    if (held === undefined) await name?.release();
  }
  return held && { release: () => held.release().finally(() => name?.release()) };
}

/**
 * Containers may differ in whether they have the program flock, so each kind of lock also looks for
 * the other. A socket is always found. A flock is found only where /proc/locks lists it, which is
 * outside PID namespaces.
 */
async function lockForContainers(
  folder: string,
  file: string,
  inner: string | undefined,
): Promise<DirectoryLock | undefined> {
  const flock = await takeFlock(inner ?? file, inner === undefined ? "file" : "existing");
  if (flock.isHeld === false) return undefined;
  const held = flock.isHeld
    ? { release: async () => flock.release() }
    : await lockBySocket(inner ?? folder);
  if (held === undefined) return undefined;
  const hasOtherHolder = await (flock.isHeld
    ? isHeldBySocket(inner ?? folder)
    : isLocked(inner ?? file));
  if (!hasOtherHolder) return held;
  await held.release();
  return undefined;
}
