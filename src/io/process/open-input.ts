// Creates a standard input that never ends and never has data.
//
// An ordinary pipe would end when the agent, which holds its other end, exits. A FIFO that is open
// for both reading and writing counts as its own writer, so it stays open for as long as the
// program keeps the descriptor.

import { execFile } from "node:child_process";
import { constants, openSync, rmSync } from "node:fs";
import { promisify } from "node:util";

/** Returns the descriptor, which the caller must close. `path` is used only during the call. */
export async function openEndlessInput(path: string): Promise<number> {
  rmSync(path, { force: true });
  try {
    // Node has no call that creates a FIFO. `command -p` finds the utility regardless of PATH.
    await promisify(execFile)("/bin/sh", ["-c", 'command -p mkfifo -m 600 -- "$0"', path]);
    return openSync(path, constants.O_RDWR);
  } finally {
    rmSync(path, { force: true });
  }
}
