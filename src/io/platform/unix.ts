// The parts of Platform that Linux and macOS share.

import type { Platform } from "./types.ts";

export const unix = {
  hasSharingRules: false,
  directorySync: { flags: "r", unsupported: [] },
  hasExecutableBit: true,
  forbiddenInNames: /\0/,
  pipePrefix: undefined,
  hostsPath: () => "/etc/hosts",
  hasSignals: true,
  hasBlockingPipes: false,
  raise: (signal) => void process.kill(process.pid, signal),
  shellCommand: (line) => ["/bin/sh", "-c", line],
  interactiveShell: ({ SHELL }) => SHELL ?? "/bin/sh",
  shellWord: (word) =>
    /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`,
  shellRecodesOutput: false,
  launcherSuffix: "",
  toSpawn: ({ command: [file = "", ...args], environment, directory }) => ({
    file,
    args,
    options: { env: environment, cwd: directory },
  }),
} satisfies Partial<Platform>;
