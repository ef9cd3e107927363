// The Platform for macOS.

import type { Platform } from "./types.ts";
import { unix } from "./unix.ts";

export const macos: Platform = {
  ...unix,
  // O_DSYNC and fsync(2) leave the data in the drive's cache. Only fcntl(F_FULLFSYNC) flushes it, and
  // libuv issues that for both fsync and fdatasync (uv__fs_fsync in src/unix/fs.c).
  hasDurableOpenFlag: false,
  reportsWritesToOpenFiles: true,
  hasFileSystemSync: false,
  directoryLock: "open",
  // O_EXLOCK | O_NONBLOCK, from <sys/fcntl.h>.
  lockOnOpenFlags: 0x20 | 0x4,
  maxSocketPathBytes: 103,
  resolver: "resolv.conf",
  processes: "ps",
  hasThreadPriority: false,
  nohupDescriptors: [1, 2],
  // libuv reads mach_continuous_time.
  uptimeMs: () => Number(process.hrtime.bigint() / 1000n) / 1000,
};
