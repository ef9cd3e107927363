// Whether the process is meant to outlive its terminal. nohup says so by having SIGHUP ignored, which Node undoes before
// any script runs. bin/portal looks before that; started in another way, a process goes by what else nohup does.

import { closeSync, fstatSync } from "node:fs";
import { nodeTty } from "../node-modules.ts";

/** To be asked at the start, while the terminal is there. Takes the launcher's word out of `environment`. */
export function ignoresHangups(environment: Record<string, string | undefined>): boolean {
  const fromLauncher = environment.PORTAL_SIGHUP;
  delete environment.PORTAL_SIGHUP;
  if (fromLauncher !== undefined) return fromLauncher === "ignored";
  // It leads output away from the terminal, and on Linux input as well.
  return !(process.platform === "linux" ? [0, 1, 2] : [1, 2]).some(isTerminal);
}

/** As it exits, Node gives terminals their settings back, and aborts with a core dump if one has been closed. */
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
