// Runs a program whose input or output is too large for memory. It requires Linux.

import { spawn } from "node:child_process";
import { killWhenIdle, type ProgramOptions, type ProgramResult } from "./run-program.ts";

export interface ProgramStreams {
  /** Resolves when the bytes have left this process. Rejects if the program has closed its input. */
  write(bytes: Uint8Array): Promise<void>;
  readonly output: AsyncIterable<Buffer>;
  /** Aborts when the program has exited. */
  readonly exited: AbortSignal;
}

/** Only this much of the end of the standard error is kept. */
const maxErrorsLength = 64 * 1024;
const killGraceMs = 10_000;

/**
 * Resembles `runProgram`, but `exchange` writes the program's input or reads its output. The input
 * ends when `exchange` settles. If it rejects, the program is interrupted and the error is thrown,
 * unless the program has failed first. That failure is then the cause, and its result is returned.
 */
export async function streamProgram(
  command: readonly string[],
  { idleMs, env }: Pick<ProgramOptions, "idleMs" | "env">,
  exchange: (streams: ProgramStreams) => Promise<void>,
): Promise<ProgramResult> {
  const child = spawn("setpriv", ["--pdeathsig", "INT", ...command], { env });
  const exit = new AbortController();
  let errors = "";
  let isInputClosed = false;
  child.stderr.setEncoding("utf8").on("data", (text) => {
    errors = (errors + text).slice(-maxErrorsLength);
  });
  child.on("error", ({ message }) => (errors += message)).on("exit", () => exit.abort());
  child.stdin.on("error", () => {});
  const closed = new Promise<ProgramResult>((resolve) =>
    child.once("close", (code, signal) => {
      const exitCode = code !== null && code >= 0 ? code : undefined;
      resolve({ exitCode, output: "", errors: `${errors.trim()}\n${signal ?? ""}`.trim() });
    }),
  );
  if (idleMs) killWhenIdle(child, idleMs);
  const write = (bytes: Uint8Array) =>
    new Promise<void>((resolve, reject) =>
      child.stdin.write(bytes, (error) => {
        isInputClosed ||= Boolean(error);
        return error ? reject(error) : resolve();
      }),
    );
  // Node discards the output of an exited child unless a reader is attached by then.
  child.stdout.on("readable", () => {});
  const finish = () => {
    child.stdout.removeAllListeners("readable").resume();
    child.stdin.end();
    return closed;
  };
  try {
    await exchange({ write, output: child.stdout, exited: exit.signal });
  } catch (error) {
    const hasEnded = exit.signal.aborted || isInputClosed;
    if (!hasEnded) child.kill("SIGINT");
    const timer = setTimeout(() => child.kill("SIGKILL"), killGraceMs);
    const result = await finish().finally(() => clearTimeout(timer));
    if (hasEnded && result.exitCode !== 0) return result;
    throw error;
  }
  return finish();
}
