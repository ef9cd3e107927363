// Runs a program that may take hours, and that must not outlive this process. It requires Linux.

import { type ChildProcess, type ExecFileOptions, execFile } from "node:child_process";
import { readFile } from "node:fs/promises";

export interface ProgramResult {
  /** Undefined if the program could not start, or was killed. */
  readonly exitCode: number | undefined;
  readonly output: string;
  /** The standard error, followed by the reason if the program has no exit code. */
  readonly errors: string;
}

export type ProgramOptions = Pick<ExecFileOptions, "cwd" | "env" | "uid" | "gid" | "timeout"> & {
  /** Kills the program after one to two such periods in which it reads and writes almost nothing. */
  readonly idleMs?: number;
  /** Kills the program. The result still waits for its exit. */
  readonly signal?: AbortSignal | undefined;
};

/** A program that prints more than this to either stream is killed. */
const maxOutputBytes = 64 * 1024 * 1024;
/** Timers, keepalives and retries stay below this. */
const maxIdleBytes = 64 * 1024;

/**
 * Never rejects. The program gets SIGINT at its timeout, and also if this process is killed, so that
 * it does not compete with a repeated command.
 */
export function runProgram(
  command: readonly string[],
  { idleMs, signal, ...options }: ProgramOptions = {},
): Promise<ProgramResult> {
  const limits = { maxBuffer: maxOutputBytes, killSignal: "SIGINT" } as const;
  return new Promise((resolve) => {
    const words = ["--pdeathsig", "INT", ...command];
    const child = execFile("setpriv", words, { ...options, ...limits }, (error, output, errors) => {
      const code = error ? error.code : 0;
      const exitCode = typeof code === "number" && !error?.killed ? code : undefined;
      const cause = error?.killed ? "it timed out" : (code ?? error?.signal);
      resolve({
        exitCode,
        output,
        errors: `${errors.trim()}\n${exitCode === undefined ? cause : ""}`.trim(),
      });
    });
    child.stdin?.end();
    if (idleMs) killWhenIdle(child, idleMs);
    const kill = () => child.kill("SIGKILL");
    signal?.addEventListener("abort", kill);
    child.once("close", () => signal?.removeEventListener("abort", kill));
  });
}

/** The kernel's counters include sockets. SIGKILL is needed, because a cleanup would hang too. */
export function killWhenIdle(child: ChildProcess, idleMs: number): void {
  let bytesBefore = 0;
  const timer = setInterval(async () => {
    const counters = await readFile(`/proc/${child.pid}/io`, "utf8").catch(() => "");
    const [, read, written] = /rchar: (\d+)\nwchar: (\d+)/.exec(counters) ?? [];
    const bytes = Number(read) + Number(written);
    if (read && bytes - bytesBefore < maxIdleBytes) child.kill("SIGKILL");
    bytesBefore = bytes;
  }, idleMs);
  child.once("close", () => clearInterval(timer));
}
