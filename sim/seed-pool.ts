// Runs seeds in child processes, so that a seed that hangs or crashes fails alone. A process is
// replaced after any failure, because the seed may have left timers or patches behind.

import { type ChildProcess, fork } from "node:child_process";

export interface SeedPoolOptions {
  /** A script that answers each seed that it receives with a `SeedReport`, and its arguments. */
  readonly command: readonly [string, ...string[]];
  readonly jobs: number;
  readonly seedTimeoutMs: number;
}

export interface SeedReport {
  readonly seed: number;
  readonly failure: string | undefined;
  readonly counts: object;
}

/** Takes a seed whenever a process is free, and reports each one exactly once. */
export async function runInPool(
  seeds: IterableIterator<number>,
  { command: [script, ...words], jobs, seedTimeoutMs }: SeedPoolOptions,
  onReport: (report: SeedReport) => void,
): Promise<void> {
  const runJob = async (): Promise<void> => {
    let child: ChildProcess | undefined;
    for (const seed of seeds) {
      child ??= fork(script, words);
      const report = await runInChild(child, seed, seedTimeoutMs);
      onReport(report);
      if (report.failure === undefined) continue;
      child.kill("SIGKILL");
      child = undefined;
    }
    child?.kill("SIGKILL");
  };
  await Promise.all(Array.from({ length: jobs }, runJob));
}

function runInChild(child: ChildProcess, seed: number, timeoutMs: number): Promise<SeedReport> {
  return new Promise((resolve) => {
    const finish = (report: SeedReport): void => {
      clearTimeout(timer);
      child.off("message", finish).off("exit", onExit);
      resolve(report);
    };
    const fail = (failure: string): void => finish({ seed, failure, counts: {} });
    const onExit = (status: number | null, signal: string | null): void =>
      fail(`crash: the process exited with ${signal ?? `status ${status}`}`);
    const timer = setTimeout(fail, timeoutMs, `hang: no result within ${timeoutMs / 1000} s`);
    child.on("message", finish).on("exit", onExit);
    child.send(seed, (error) => error && fail(`crash: ${error.message}`));
  });
}
