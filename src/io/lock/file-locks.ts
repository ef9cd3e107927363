// Whether another program has locked a file. Node can not lock files itself, but Linux lists all locks.

import { execFile } from "node:child_process";
import { readFile, stat } from "node:fs/promises";

/**
 * Whether a process of this machine holds a lock on the file. False also where the system does not tell: outside
 * Linux, and for a lock that belongs to a process (flock) which this one can not see.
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

/** F_GETLK (5) for a write lock (1) on the whole file, with the struct flock of 64-bit Linux; 2 is F_UNLCK. */
const recordLockScript = `
  open(F, "<", $ARGV[0]) or exit; $lock = pack("s x30", 1);
  fcntl(F, 5, $lock) and unpack("s", $lock) != 2 and print "locked"`;

/**
 * As `isLocked`, and also for a record lock (fcntl) of a process in another container, which Linux does not list: where
 * there is a Perl, that asks the kernel.
 */
export async function hasRecordLock(path: string): Promise<boolean> {
  if (process.platform !== "linux" || !(await stat(path).catch(() => undefined))) return false;
  if (await isLocked(path)) return true;
  return new Promise((resolve) => {
    const args = ["-e", recordLockScript, "--", path];
    execFile("perl", args, { timeout: 5000 }, (_, stdout) => resolve(stdout === "locked"));
  });
}

/** As the kernel prints it; the number has the bits of both parts mixed, see makedev(3). */
function deviceName(device: bigint): string {
  const major = ((device >> 8n) & 0xfffn) | ((device >> 32n) & ~0xfffn);
  const minor = (device & 0xffn) | ((device >> 12n) & 0xff_ff_ff_00n);
  return [major, minor].map((part) => part.toString(16).padStart(2, "0")).join(":");
}
