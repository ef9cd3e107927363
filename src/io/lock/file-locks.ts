// Detects whether another program has locked a file. Node has no API for file locks, but Linux
// lists them in /proc/locks.

import { execFile } from "node:child_process";
import { readFile, stat } from "node:fs/promises";
import { platform } from "../platform/platform.ts";

/**
 * Returns true if a process on this machine holds a lock on the file. Returns false if that cannot
 * be determined: outside Linux, or if the holder is not visible to this process.
 */
export async function isLocked(path: string): Promise<boolean> {
  try {
    const [locks, { dev, ino }] = await Promise.all([
      readFile("/proc/locks", "latin1"),
      stat(path, { bigint: true }),
    ]);
    return locks.includes(` ${deviceName(dev)}:${ino} `);
  } catch {
    return false;
  }
}

/**
 * A Perl script that calls F_GETLK (5) for a write lock (1) on the whole file, using the struct
 * flock of 64-bit Linux. 2 is F_UNLCK.
 */
const recordLockScript = `
  open(F, "<", $ARGV[0]) or exit; $lock = pack("s x30", 1);
  fcntl(F, 5, $lock) and unpack("s", $lock) != 2 and print "locked"`;

/**
 * Like `isLocked`, but also finds a record lock (fcntl) held in another container, which
 * /proc/locks omits. That check asks the kernel through Perl, if Perl is installed.
 */
export async function hasRecordLock(path: string): Promise<boolean> {
  if (platform.processes !== "proc" || !(await stat(path).catch(() => undefined))) return false;
  if (await isLocked(path)) return true;
  return new Promise((resolve) => {
    const args = ["-e", recordLockScript, "--", path];
    execFile("perl", args, { timeout: 5000 }, (_, stdout) => resolve(stdout === "locked"));
  });
}

/**
 * Formats a device number as /proc/locks prints it. makedev(3) describes how the major and minor
 * bits are interleaved.
 */
function deviceName(device: bigint): string {
  const major = ((device >> 8n) & 0xfffn) | ((device >> 32n) & ~0xfffn);
  const minor = (device & 0xffn) | ((device >> 12n) & 0xff_ff_ff_00n);
  return [major, minor].map((part) => part.toString(16).padStart(2, "0")).join(":");
}
