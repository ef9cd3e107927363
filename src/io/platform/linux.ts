// The Platform for Linux.

import { nodeFs } from "../node-modules.ts";
import type { Platform } from "./types.ts";
import { unix } from "./unix.ts";

export const linux: Platform = {
  ...unix,
  hasDurableOpenFlag: true,
  reportsWritesToOpenFiles: true,
  hasFileSystemSync: true,
  directoryLock: "flock",
  lockOnOpenFlags: undefined,
  maxSocketPathBytes: 107,
  resolver: "nsswitch.conf",
  processes: "proc",
  hasThreadPriority: true,
  nohupDescriptors: [0, 1, 2],
  // The clock behind `process.hrtime` stops during a suspend.
  uptimeMs: () => Number.parseFloat(nodeFs().readFileSync("/proc/uptime", "latin1")) * 1000,
};
