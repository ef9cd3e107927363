// Detects whether the process is meant to outlive its terminal. nohup signals this by ignoring
// SIGHUP, but Node resets that before any script runs. bin/portal.sh therefore checks it before Node
// starts. A process that was started in another way infers it from nohup's redirections.

import { closeSync, fstatSync } from "node:fs";
import { nodeTty } from "../node-modules.ts";
import { platform } from "../platform/platform.ts";

/**
 * Returns true if the process should ignore SIGHUP. Call it at startup, while the terminal still
 * exists. Removes the launcher's variable PORTAL_SIGHUP from `environment`.
 */
export function ignoresHangups(environment: Record<string, string | undefined>): boolean {
  const fromLauncher = environment.PORTAL_SIGHUP;
  delete environment.PORTAL_SIGHUP;
  if (fromLauncher !== undefined) return fromLauncher === "ignored";
  // nohup redirects output away from the terminal, and on Linux it redirects input too.
  return !platform.nohupDescriptors.some(isTerminal);
}

/**
 * Closes descriptors whose terminal has disappeared when the process exits. Node restores the
 * terminal settings on exit, and would abort with a core dump on such a descriptor.
 */
export function closeDeadTerminalsOnExit(): void {
  const terminals = [0, 1, 2].filter(isTerminal);
  process.on("exit", () => {
    for (const descriptor of terminals) if (!isTerminal(descriptor)) closeSync(descriptor);
  });
}

function isTerminal(descriptor: number): boolean {
  try {
    return fstatSync(descriptor).isCharacterDevice() && nodeTty().isatty(descriptor);
  } catch {
    return false;
  }
}
