// Takes a kernel lock (flock) on a file or directory, which is visible to all containers on the
// machine. Node cannot call flock, so the `flock` program does it on a descriptor inherited from
// this process. The lock belongs to the shared open file description. It therefore outlives that
// program, and is released as soon as this process exits.

import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, openSync } from "node:fs";

export interface Flock {
  /**
   * False if another process holds the lock. Undefined if the `flock` program is missing or the
   * file system does not support the lock.
   */
  readonly isHeld: boolean | undefined;
  release(): void;
}

/**
 * Tries to lock `path` without waiting. A "file" is created if necessary, and an "existing" file or
 * directory is only opened for reading.
 */
export async function takeFlock(path: string, kind: "existing" | "file"): Promise<Flock> {
  const descriptor = openToLock(path, kind);
  if (descriptor === undefined) return { isHeld: undefined, release: () => {} };
  let isHeld = await lock(descriptor).catch(() => undefined);
  if (isHeld && (await canLockAgain(path, kind))) isHeld = undefined;
  if (isHeld) return { isHeld, release: () => closeSync(descriptor) };
  closeSync(descriptor);
  return { isHeld, release: () => {} };
}

/**
 * Some file systems grant every lock, and a `flock` that uses fcntl loses its lock when it exits.
 * Both report success.
 */
async function canLockAgain(path: string, kind: "existing" | "file"): Promise<boolean> {
  const descriptor = openToLock(path, kind);
  if (descriptor === undefined) return false;
  const isHeld = await lock(descriptor).catch(() => undefined);
  closeSync(descriptor);
  return isHeld === true;
}

/** Returns a raw descriptor, because a FileHandle would be closed when it is garbage-collected. */
function openToLock(path: string, kind: "existing" | "file"): number | undefined {
  try {
    return kind === "existing" ? openSync(path, "r") : openSync(path, "a", 0o600);
  } catch {
    return undefined; // The disk is read-only, or full.
  }
}

async function lock(descriptor: number): Promise<boolean | undefined> {
  // BusyBox supports only the short options. The child runs in "/" because this process's working
  // directory may have been removed.
  const child = spawn("flock", ["-x", "-n", "3"], {
    cwd: "/",
    stdio: ["ignore", "ignore", "pipe", descriptor],
  });
  const { code, stderr } = await waitForExit(child);
  if (code === 0) return true;
  // flock prints nothing if the lock is held by another process. The exit code is not enough,
  // because BusyBox uses 1 for every failure.
  return code === 1 && stderr === "" ? false : undefined;
}

function waitForExit(child: ChildProcess): Promise<{ code: number | null; stderr: string }> {
  return new Promise((resolve, reject) => {
    let stderr = "";
    child.stderr?.on("data", (chunk) => {
      stderr += chunk;
    });
    child.once("error", reject);
    child.once("close", (code) => resolve({ code, stderr }));
  });
}
