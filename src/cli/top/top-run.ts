// Runs `portal cluster top`, live in a terminal and otherwise once.

import { OperationError, UsageError } from "../../base/operation-error.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import { type CollectOptions, LoadCollector } from "../../operations/load/load-collector.ts";
import type { LoadOrder, LoadReport } from "../../operations/load/load-report.ts";
import type { CommandRun } from "../context/command-run.ts";
import { FullScreen } from "../terminal/full-screen.ts";
import { parseDurationMs } from "../text/parse-number.ts";
import { topLines, topView } from "./top-view.ts";

interface TopFlags {
  readonly sort: LoadOrder;
  readonly limit: number;
  readonly window: string;
}

const refreshMs = 2_000;

export async function runTop(run: CommandRun, words: string[], flags: TopFlags): Promise<void> {
  if (words.length > 0) throw new UsageError("cluster top takes no arguments");
  const options = collectOptions(run, flags);
  const { stdout, env } = run.cli.io;
  const isLive = stdout.isTTY && env.TERM !== "dumb" && run.globals.writeOut === "simple";
  await run.withClient(async (client) => {
    await using collector = new LoadCollector(client);
    const report = await collector.collect(options);
    if (report.members.length === 0) {
      const problems = report.missing.map(({ name, problem }) => `${name}: ${problem}`);
      throw new OperationError("no member reported its load", problems.join("; "));
    }
    if (isLive) await showLive(run, report, (signal) => collector.collect({ ...options, signal }));
    else await run.print(topView(report));
  });
}

function collectOptions({ globals }: CommandRun, flags: TopFlags): CollectOptions {
  const windowMs = parseDurationMs(flags.window) ?? 0;
  if (windowMs < 1_000 || windowMs > 60_000) {
    throw new UsageError(`bad --window: "${flags.window}"`, "use a duration from 1s to 1m");
  }
  if (flags.limit < 0) throw new UsageError("--limit is negative", "use 0 to show all rows");
  const timeoutMs = globals.commandTimeoutMs;
  return {
    order: flags.sort,
    maxRows: flags.limit || Number.POSITIVE_INFINITY,
    windowMs,
    timeoutMs,
    ...(globals.hasCommandTimeout && timeoutMs > 0 && { graceMs: timeoutMs }),
  };
}

async function showLive(
  run: CommandRun,
  first: LoadReport,
  collect: (signal: AbortSignal) => Promise<LoadReport>,
): Promise<void> {
  let report = first;
  using screen = new FullScreen(run.cli.io, (size) => topLines(report, run.screen.colors, size));
  const { signal } = screen;
  try {
    while (!signal.aborted) {
      screen.draw();
      await delay(systemClock, refreshMs, signal);
      if (!signal.aborted) report = await collect(signal);
    }
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}
