// The Platform for Windows.

import { readEnvironment } from "./environment.ts";
import type { Platform } from "./types.ts";
import { shellCommand, shellPath, toSpawn } from "./windows-command.ts";

export const windows: Platform = {
  // Write-through relies on the drive to honour it. fdatasync flushes the drive's cache.
  hasDurableOpenFlag: false,
  reportsWritesToOpenFiles: false,
  hasSharingRules: true,
  // FlushFileBuffers needs write access. Some file systems and network shares refuse it anyway.
  directorySync: { flags: "r+", unsupported: ["EPERM", "EACCES", "EISDIR", "EINVAL", "ENOTSUP"] },
  hasFileSystemSync: false,
  hasFileLinks: false,
  hasExecutableBit: false,
  forbiddenInNames: /[\0\\:]/,
  directoryLock: "open",
  // UV_FS_O_EXLOCK, from <uv/win.h>.
  lockOnOpenFlags: 0x1000_0000,
  pipePrefix: "\\\\.\\pipe\\",
  maxSocketPathBytes: 256,
  hostsPath: () =>
    `${readEnvironment().SystemRoot ?? "C:\\Windows"}\\System32\\drivers\\etc\\hosts`,
  resolver: "none",
  processes: "jobs",
  hasSignals: false,
  hasThreadPriority: false,
  nohupDescriptors: [1, 2],
  hasBlockingPipes: true,
  raise(signal) {
    // `process.kill` would terminate the process without running its listeners. A process that has
    // none has nothing left to do, and Windows has no exit status that names a signal.
    if (!process.emit(signal, signal)) process.exit(0);
  },
  // libuv reads QueryPerformanceCounter.
  uptimeMs: () => Number(process.hrtime.bigint() / 1000n) / 1000,
  shellCommand,
  interactiveShell: shellPath,
  // Double quotes are the only ones that both cmd.exe and PowerShell know.
  shellWord: (word) => (/^[\w+=:./\\-]+$/.test(word) ? word : `"${word.replaceAll('"', '""')}"`),
  shellRecodesOutput: true,
  launcherSuffix: ".cmd",
  toSpawn,
};
