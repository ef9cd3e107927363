// A lock on a file or folder that all containers of a machine meet: the kernel's own (flock). Node can not take one, but the
// program `flock` can on a descriptor of ours. The lock belongs to what both have open: it stays when that program has
// ended, and is free as soon as this process has.

import { type ChildProcess, spawn } from "node:child_process";
import { closeSync, openSync } from "node:fs";

export interface Flock {
  /** False: somebody else has it. Undefined: there is no such program, or no such lock on this file system. */
  readonly isHeld: boolean | undefined;
  release(): void;
}

/** A folder must be there; a file is made. */
export async function takeFlock(path: string, kind: "folder" | "file"): Promise<Flock> {
  const descriptor = openToLock(path, kind);
  if (descriptor === undefined) return { isHeld: undefined, release: () => {} };
  let isHeld = await lock(descriptor).catch(() => undefined);
  if (isHeld && (await canLockAgain(path, kind))) isHeld = undefined;
  if (isHeld) return { isHeld, release: () => closeSync(descriptor) };
  closeSync(descriptor);
  return { isHeld, release: () => {} };
}

/** Some file systems grant every lock, and a `flock` that uses fcntl loses its lock when it exits. Both report success. */
async function canLockAgain(path: string, kind: "folder" | "file"): Promise<boolean> {
  const descriptor = openToLock(path, kind);
  if (descriptor === undefined) return false;
  const isHeld = await lock(descriptor).catch(() => undefined);
  closeSync(descriptor);
  return isHeld === true;
}

/** Not a FileHandle, which would be closed when nobody refers to it any more. */
function openToLock(path: string, kind: "folder" | "file"): number | undefined {
  try {
    return kind === "folder" ? openSync(path, "r") : openSync(path, "a", 0o600);
  } catch {
    return undefined; // The disk is read-only, or full.
  }
}

async function lock(descriptor: number): Promise<boolean | undefined> {
  // In the short form BusyBox has it as well; the folder in which this process runs may be gone.
  const child = spawn("flock", ["-x", "-n", "3"], {
    cwd: "/",
    stdio: ["ignore", "ignore", "pipe", descriptor],
  });
  const { code, stderr } = await waitForExit(child);
  if (code === 0) return true;
  // It says nothing when the lock is taken; BusyBox has the same code for everything.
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
