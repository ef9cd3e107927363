// Runs a program that may take hours, and that must not outlive this process. It requires Linux.

import { type ExecFileOptions, execFile } from "node:child_process";

export interface ProgramResult {
  /** Undefined if the program could not start, or was killed. */
  readonly exitCode: number | undefined;
  readonly output: string;
  /** The standard error, followed by the reason if the program has no exit code. */
  readonly errors: string;
}

export type ProgramOptions = Pick<ExecFileOptions, "cwd" | "env" | "uid" | "gid" | "timeout">;

/** A program that prints more than this to either stream is killed. */
const maxOutputBytes = 64 * 1024 * 1024;

/**
 * Never rejects. The program gets SIGINT at its timeout, and also if this process is killed, so that
 * it does not compete with a repeated command.
 */
export function runProgram(
  command: readonly string[],
  options: ProgramOptions = {},
): Promise<ProgramResult> {
  const limits = { maxBuffer: maxOutputBytes, killSignal: "SIGINT" } as const;
  return new Promise((resolve) => {
    const words = ["--pdeathsig", "INT", ...command];
    execFile("setpriv", words, { ...options, ...limits }, (error, output, errors) => {
      const code = error ? error.code : 0;
      const exitCode = typeof code === "number" && !error?.killed ? code : undefined;
      const cause = error?.killed ? "it timed out" : (code ?? error?.signal);
      resolve({
        exitCode,
        output,
        errors: `${errors.trim()}\n${exitCode === undefined ? cause : ""}`.trim(),
      });
    }).stdin?.end();
  });
}
