// Implements `portal check perf`, with the same workloads and pass criteria as etcdctl.

import { randomBytes } from "node:crypto";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import type { Client } from "../../client/client.ts";
import { systemClock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import type { CommandRun } from "../commands/command-run.ts";
import { onInterrupt } from "../interrupt.ts";
import { goJson } from "../output/go-json.ts";
import { ProgressBar } from "../progress-bar.ts";
import { parseDurationMs } from "../text/duration.ts";
import {
  CallStats,
  type CheckFlags,
  cleanUp,
  type LoadSize,
  loadSize,
  requireEmptyPrefix,
  withConnections,
} from "./check-load.ts";

interface Load {
  readonly writesPerSecond: number;
  readonly clients: number;
}

const loads: Readonly<Record<LoadSize, Load>> = {
  s: { writesPerSecond: 150, clients: 50 },
  m: { writesPerSecond: 1_000, clients: 200 },
  l: { writesPerSecond: 8_000, clients: 500 },
  xl: { writesPerSecond: 15_000, clients: 1_000 },
};

const keyBytes = 256;
const valueBytes = 1_024;
const maxLatencySeconds = 0.5;
const maxDeviationSeconds = 0.1;
const tickMs = 5;

export async function checkPerf(
  run: CommandRun,
  args: readonly string[],
  flags: CheckFlags,
): Promise<void> {
  if (args.length > 0) throw new UsageError("check perf takes no arguments");
  const load = loads[loadSize(flags.load)];
  const durationMs = parseDurationMs(flags.duration ?? "60s");
  if (durationMs === undefined || durationMs < 1_000) {
    throw new UsageError(`--duration: "${flags.duration}" is not a duration of at least 1s`);
  }
  const verdict = await withConnections(run, load.clients, async (connections) => {
    const [client] = connections as [Client];
    await requireEmptyPrefix(run, client, flags.prefix);
    using interruption = onInterrupt();
    const { signal } = interruption;
    const times = await writeSteadily(run, connections, load, { durationMs, signal, flags });
    await cleanUp(run, client, flags);
    if (signal.aborted) throw new OperationError("interrupted before the check finished");
    return evaluate(times, load);
  });
  if (run.isJson) await run.cli.print(`${goJson(verdict.summary)}\n`);
  else await run.cli.print(verdict.lines.map((line) => `${line}\n`).join(""));
  if (!verdict.passed) throw new OperationError("");
}

/** Issues writes at the workload's rate, with at most one write in flight per client. */
async function writeSteadily(
  run: CommandRun,
  connections: readonly Client[],
  load: Load,
  options: {
    readonly durationMs: number;
    readonly signal: AbortSignal;
    readonly flags: CheckFlags;
  },
): Promise<CallStats> {
  const { durationMs, signal, flags } = options;
  using bar = new ProgressBar(run.cli, "writing", {
    sharesTerminal: false,
    format: (ms) => `${Math.round(ms / 1_000)}s`,
  });
  const prefix = Buffer.from(flags.prefix);
  const value = Buffer.alloc(valueBytes);
  const times = new CallStats();
  const inFlight = new Set<Promise<void>>();
  const startedMs = performance.now();
  let started = 0;
  for (;;) {
    const elapsedMs = performance.now() - startedMs;
    bar.update(Math.min(elapsedMs, durationMs), durationMs);
    if (elapsedMs >= durationMs || signal.aborted) break;
    const due = Math.floor((elapsedMs / 1_000) * load.writesPerSecond);
    while (started < due && inFlight.size < load.clients) {
      const client = connections[started % connections.length] as Client;
      const key = Buffer.concat([prefix, randomBytes(8), Buffer.alloc(keyBytes - 8)]);
      started += 1;
      const call: Promise<void> = times
        .measure(() => client.put(key, value))
        .finally(() => inFlight.delete(call));
      inFlight.add(call);
    }
    // Drop the backlog that builds up while all clients are busy. The measured rate then misses the
    // target.
    started = Math.max(started, due - load.clients);
    await delay(systemClock, tickMs);
  }
  await Promise.all(inFlight);
  return times;
}

function evaluate(times: CallStats, load: Load) {
  const { slowestSeconds, standardDeviationSeconds: deviation, perSecond } = times;
  const lines = [...times.errorLines];
  const checks = [
    times.errors.size === 0,
    perSecond / load.writesPerSecond > 0.9,
    slowestSeconds <= maxLatencySeconds,
    deviation <= maxDeviationSeconds,
  ];
  const rate = `${Math.floor(perSecond) + 1} writes/s`;
  lines.push(checks[1] ? `PASS: Throughput is ${rate}` : `FAIL: Throughput too low: ${rate}`);
  lines.push(
    checks[2]
      ? `PASS: Slowest request took ${slowestSeconds.toFixed(6)}s`
      : `Slowest request took too long: ${slowestSeconds.toFixed(6)}s`,
    checks[3]
      ? `PASS: Stddev is ${deviation.toFixed(6)}s`
      : `Stddev too high: ${deviation.toFixed(6)}s`,
  );
  const passed = checks.every((check) => check);
  lines.push(passed ? "PASS" : "FAIL");
  const summary = {
    passed,
    writes: times.count,
    writesPerSecond: Math.round(perSecond),
    slowestSeconds: Number(slowestSeconds.toFixed(6)),
    standardDeviationSeconds: Number(deviation.toFixed(6)),
    errors: [...times.errors].map(([error, count]) => ({ error, count })),
  };
  return { passed, lines, summary };
}
