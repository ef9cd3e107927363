// The directory lock outside Linux. These systems can lock a file in the call that opens it, and
// Node passes the flag on:
//
// - On macOS and the BSDs, O_EXLOCK takes a lock as flock(2) does. With O_NONBLOCK, a second open
//   fails with EAGAIN.
// - On Windows, libuv's UV_FS_O_EXLOCK opens the file with a share mode of 0. A second open fails
//   with EBUSY.
//
// A system, file system or runtime that does not know the flag may ignore it silently. So a lock
// counts only after a second open has been refused. If none counts, the lock is a listening socket,
// which the kernel also frees.
//
// Earlier releases know only a PID file, under the name of the file that is locked here. They write
// their PID without a newline, and stay out while the PID in the file is alive. So the holder
// writes its PID too, with a newline. A PID with a newline comes from a process that held a real
// lock, and means nothing once that lock is free: it may have been reused.

import fs from "node:fs";
import { uptime } from "node:os";
import { Status, StatusError } from "../../base/status.ts";
import { platform } from "../platform/platform.ts";
import type { Platform } from "../platform/types.ts";
import { systemClock } from "../time/clock.ts";
import { delay } from "../time/delay.ts";
import { type HeldLock, type HeldSocket, holdSocketName, lockBySocket } from "./socket-lock.ts";

export interface LockPaths {
  readonly folder: string;
  /** The lock file in `folder`. It is removed on release. */
  readonly file: string;
  /**
   * A directory that is also locked, on systems that can lock directories. This lock survives a
   * full disk and the removal of the file.
   */
  readonly inner: string | undefined;
}

export interface OpenLockSystem {
  readonly platform: Pick<Platform, "lockOnOpenFlags" | "hasSharingRules">;
  open(path: string, flags: number): number;
}

const thisSystem: OpenLockSystem = {
  platform,
  open: (path, flags) => fs.openSync(path, flags, 0o600),
};

const { O_RDONLY, O_RDWR, O_CREAT } = fs.constants;
/**
 * Windows also refuses a file for a moment while a virus scanner has it open, or while its removal
 * is pending.
 */
const maxWindowsAttempts = 5;
const windowsRetryMs = 50;

/**
 * The result of opening with a lock: a descriptor that holds a verified lock, "busy" if another
 * process holds it, or "unavailable" if this kind of lock does not work here.
 */
type Opened = number | "busy" | "unavailable";

/** Resolves to undefined if the directory is locked already. */
export async function lockByOpening(
  paths: LockPaths,
  system = thisSystem,
): Promise<HeldLock | undefined> {
  // A missing directory is an error, not a system without locks.
  fs.statSync(paths.folder);
  const undo: (() => void | Promise<void>)[] = [];
  const release = async (): Promise<void> => {
    for (const step of undo.splice(0).reverse()) await step();
  };
  let isHeld = false;
  try {
    isHeld = await acquire(paths, system, (step) => undo.push(step));
  } finally {
    if (!isHeld) await release();
  }
  return isHeld ? { release } : undefined;
}

async function acquire(
  { folder, file, inner }: LockPaths,
  system: OpenLockSystem,
  onRelease: (step: () => void | Promise<void>) => void,
): Promise<boolean> {
  const isWindows = system.platform.hasSharingRules;
  // On Windows, a directory that is open without sharing cannot be listed.
  const directory = inner && !isWindows ? openLocked(inner, O_RDONLY, system) : "unavailable";
  if (directory === "busy") return false;
  if (directory !== "unavailable") onRelease(() => fs.closeSync(directory));

  const locked = await lockFile(file, system);
  if (locked === "busy") return false;
  let isEnforced = locked !== "unavailable" || directory !== "unavailable";
  if (!isEnforced) {
    const socket = await holdSocket(folder, isWindows);
    if (socket === undefined) return false;
    onRelease(() => socket.release());
    isEnforced = socket.isListening;
  }

  const descriptor = locked === "unavailable" ? openUnlocked(file) : locked;
  let isOurs = false;
  if (descriptor !== undefined) {
    onRelease(() =>
      isOurs ? removeAndClose(file, descriptor, isWindows) : fs.closeSync(descriptor),
    );
    refuseLivePid(folder, file, descriptor, isEnforced);
    writePid(descriptor);
    // An earlier release that starts at the same moment takes the empty file for stale, and
    // replaces it.
    isOurs = isWindows || isFileAt(file, descriptor);
    if (!isOurs) return false;
  }
  if (!isEnforced) {
    const advice = "Make sure that only one process uses it, or move it to a local disk";
    process.emitWarning(`The operating system cannot lock ${folder}. ${advice}.`);
  }
  return true;
}

async function lockFile(file: string, system: OpenLockSystem): Promise<Opened> {
  for (let attempt = 1; ; attempt++) {
    let opened = openLocked(file, O_RDWR | O_CREAT, system);
    // A file that cannot be written, as on a read-only disk, can still be locked.
    if (opened === "unavailable") opened = openLocked(file, O_RDONLY, system);
    const isFinal = typeof opened === "number" || !system.platform.hasSharingRules;
    if (isFinal || attempt === maxWindowsAttempts) return opened;
    await delay(systemClock, windowsRetryMs);
  }
}

export function openLocked(path: string, access = O_RDONLY, system = thisSystem): Opened {
  const flags = system.platform.lockOnOpenFlags;
  if (flags === undefined) return "unavailable";
  const open = (): Opened => {
    try {
      return system.open(path, access | flags);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      return code === "EAGAIN" || code === "EBUSY" ? "busy" : "unavailable";
    }
  };
  const first = open();
  if (typeof first !== "number") return first;
  // The previous holder may have removed the file after this call found it and before it took the
  // lock.
  if (!system.platform.hasSharingRules && !isFileAt(path, first)) {
    fs.closeSync(first);
    return "busy";
  }
  const second = open();
  if (second === "busy") return first;
  if (typeof second === "number") fs.closeSync(second);
  fs.closeSync(first);
  return "unavailable";
}

/**
 * Takes a socket lock on the directory. Windows has no sockets in directories, so it uses a named
 * pipe, whose name only one process can hold.
 */
async function holdSocket(folder: string, isWindows: boolean): Promise<HeldSocket | undefined> {
  const held = await lockBySocket(folder);
  if (!isWindows || held?.isListening !== false) return held;
  const { dev, ino } = fs.statSync(folder, { bigint: true });
  const name = `\\\\.\\pipe\\portal-data-${dev}-${ino}`;
  const pipe = await holdSocketName(name);
  if (pipe === undefined) return undefined;
  // Verify that the name is exclusive. Wine 8 lets two listeners take the same name.
  const second = await holdSocketName(name).catch(() => undefined);
  await second?.release();
  return { ...pipe, isListening: second === undefined };
}

function openUnlocked(file: string): number | undefined {
  for (const access of [O_RDWR | O_CREAT, O_RDONLY]) {
    try {
      return fs.openSync(file, access, 0o600);
    } catch {
      // The disk is read-only or full. A member starts on a full disk, so that space can be freed.
    }
  }
  return undefined;
}

function refuseLivePid(
  folder: string,
  file: string,
  descriptor: number,
  isEnforced: boolean,
): void {
  const buffer = Buffer.alloc(32);
  const text = buffer.toString("latin1", 0, fs.readSync(descriptor, buffer, 0, buffer.length, 0));
  if (isEnforced && text.endsWith("\n")) return;
  // A PID from before the last boot may belong to any process now.
  if (fs.fstatSync(descriptor).mtimeMs < Date.now() - uptime() * 1000) return;
  const pid = Number(text);
  if (!(pid > 0 && isAlive(pid))) return;
  throw new StatusError(
    Status.FAILED_PRECONDITION,
    `Cannot open data directory ${folder}: another process is using it, according to ${file}. Stop process ${pid}, or remove that file if the process is not a Portal.`,
  );
}

function writePid(descriptor: number): void {
  try {
    fs.ftruncateSync(descriptor, fs.writeSync(descriptor, `${process.pid}\n`, 0));
  } catch {
    // The disk is read-only or full, and an earlier release could not write its PID file either.
  }
}

/**
 * Only the holder may remove the file, or it could remove the one that the next holder has locked.
 * Windows refuses to remove a locked file, so there the order is reversed and is just as safe.
 */
function removeAndClose(file: string, descriptor: number, isWindows: boolean): void {
  if (isWindows) fs.closeSync(descriptor);
  try {
    if (isWindows || isFileAt(file, descriptor)) fs.unlinkSync(file);
  } catch {
    // A file that stays behind locks nothing.
  }
  if (!isWindows) fs.closeSync(descriptor);
}

function isFileAt(path: string, descriptor: number): boolean {
  try {
    return (
      fs.statSync(path, { bigint: true }).ino === fs.fstatSync(descriptor, { bigint: true }).ino
    );
  } catch {
    return false;
  }
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === "EPERM";
  }
}
