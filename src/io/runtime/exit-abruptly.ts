// Ends a process that has a thread stuck in a system call. `process.exit` joins the worker threads
// and libuv's pool, so it would wait for as long as a disk hangs.

import { callLibc } from "./libc.ts";

/**
 * Terminates the process with a signal: SIGTERM in place of exit code 0, and SIGKILL otherwise. A
 * thread in an uninterruptible wait, as on a frozen file system, still delays the exit.
 */
export function exitAbruptly(exitCode: number): void {
  // PID 1 of a container cannot be killed from inside.
  if (process.pid === 1) {
    try {
      callLibc("_exit", exitCode);
    } catch {
      process.abort();
    }
  }
  process.removeAllListeners("SIGTERM");
  process.kill(process.pid, exitCode === 0 ? "SIGTERM" : "SIGKILL");
}
