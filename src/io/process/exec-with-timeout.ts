// Limits the shell commands that a library runs.

import { exec } from "node:child_process";

type Done = (error: Error | null, output: { stdout: string }) => void;

/** Returns a stand-in for `exec`, for use with `promisify`, that sends SIGTERM after `timeoutMs`. */
export function execWithTimeout(timeoutMs: number): (line: string, done: Done) => void {
  return (line, done) =>
    exec(line, { timeout: timeoutMs }, (error, stdout) => done(error, { stdout }));
}
