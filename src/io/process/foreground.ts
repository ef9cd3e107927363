// Runs a command in the foreground, attached to the terminal of this process.

import { type ChildProcess, type SpawnOptions, spawn } from "node:child_process";
import { platform } from "../platform/platform.ts";
import type { Command } from "../platform/types.ts";
import { trackTree } from "./windows/windows-processes.ts";

export interface Foreground extends Disposable {
  readonly child: ChildProcess;
  /**
   * Sends SIGTERM. On Windows it kills the command with its descendants, because the child may be
   * only the cmd.exe that runs a batch file.
   */
  stop(): void;
}

/** Throws, or emits "error" on the child, if the command cannot be started. */
export function spawnForeground(command: Command, settings: SpawnOptions): Foreground {
  const { file, args, options } = platform.toSpawn(command);
  const child = spawn(file, args, { ...options, ...settings });
  if (platform.hasSignals)
    return { child, stop: () => void child.kill("SIGTERM"), [Symbol.dispose]() {} };
  const tree = trackTree(child, { killsOnClose: false });
  return { ...tree, child, stop: tree.kill };
}
