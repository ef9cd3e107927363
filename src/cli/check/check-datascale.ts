// Implements `portal check datascale`: writes many keys and reads the server's memory growth from
// its metrics.

import { randomBytes } from "node:crypto";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import type { Client } from "../../client/client.ts";
import { fetchMetrics } from "../../store/proxy/fetch-metrics.ts";
import type { CommandRun } from "../commands/command-run.ts";
import { onInterrupt } from "../interrupt.ts";
import { goJson } from "../output/go-json.ts";
import { ProgressBar } from "../progress-bar.ts";
import { loadTls } from "../tls-files.ts";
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
  readonly pairs: number;
  readonly clients: number;
}

const loads: Readonly<Record<LoadSize, Load>> = {
  s: { pairs: 10_000, clients: 50 },
  m: { pairs: 100_000, clients: 200 },
  l: { pairs: 1_000_000, clients: 500 },
  xl: { pairs: 3_000_000, clients: 1_000 },
};

const pairBytes = 1_024;
const memoryMetric = "process_resident_memory_bytes";

export async function checkDatascale(
  run: CommandRun,
  args: readonly string[],
  flags: CheckFlags,
): Promise<void> {
  if (args.length > 0) throw new UsageError("check datascale takes no arguments");
  const load = loads[loadSize(flags.load)];
  const isJson = run.isJson;
  const { times, before, after } = await withConnections(run, load.clients, async (connections) => {
    const [client] = connections as [Client];
    await requireEmptyPrefix(run, client, flags.prefix);
    const before = await memoryOf(run, "before the put operations");
    const { pairs, clients } = load;
    if (!isJson) {
      await run.cli.print(
        `Start data scale check for work load [${pairs} key-value pairs, ${pairBytes} bytes per key-value, ${clients} concurrent clients].\n`,
      );
    }
    using interruption = onInterrupt();
    const { signal } = interruption;
    const times = await writeAll(run, connections, load, flags.prefix, signal);
    const after = await memoryOf(run, "after the put operations");
    await cleanUp(run, client, flags);
    if (signal.aborted) throw new OperationError("interrupted before the check finished");
    return { times, before, after };
  });
  const usedMb = ((after - before) / (1024 * 1024)).toFixed(2);
  const passed = times.errors.size === 0;
  if (isJson) {
    const summary = { passed, pairs: times.count, memoryMb: Number(usedMb) };
    await run.cli.print(`${goJson(summary)}\n`);
  } else if (passed) {
    await run.cli.print(`PASS: Approximate system memory used : ${usedMb} MB.\n`);
  } else {
    await run.cli.print(times.errorLines.map((line) => `${line}\n`).join(""));
  }
  if (!passed) throw new OperationError("");
}

async function writeAll(
  run: CommandRun,
  connections: readonly Client[],
  { pairs, clients }: Load,
  prefix: string,
  signal: AbortSignal,
): Promise<CallStats> {
  using bar = new ProgressBar(run.cli, "pairs", { sharesTerminal: false });
  const start = Buffer.from(prefix);
  const rest = Buffer.alloc(pairBytes / 2 - 8);
  const value = Buffer.alloc(pairBytes / 2);
  const times = new CallStats();
  let started = 0;
  const worker = async (client: Client) => {
    while (started < pairs && !signal.aborted) {
      started += 1;
      const key = Buffer.concat([start, randomBytes(8), rest]);
      await times.measure(() => client.put(key, value));
      bar.update(times.count, pairs);
    }
  };
  const workers = Array.from({ length: clients }, (_, index) =>
    worker(connections[index % connections.length] as Client),
  );
  await Promise.all(workers);
  return times;
}

/**
 * Returns the resident memory of the first endpoint, in bytes. Throws an OperationError if the metric
 * is unavailable.
 */
async function memoryOf(run: CommandRun, when: string): Promise<number> {
  const [endpoint = ""] = run.globals.endpoints;
  const text = await metricsOf(run, endpoint).catch(() => "");
  const line = text.split("\n").find((each) => each.startsWith(`${memoryMetric} `));
  const bytes = Number(line?.slice(memoryMetric.length + 1));
  if (bytes > 0) return bytes;
  throw new OperationError(
    `FAIL: Could not read ${memoryMetric} ${when}.`,
    `${endpoint} must serve /metrics; see the server's --listen-metrics-urls`,
  );
}

async function metricsOf({ globals }: CommandRun, endpoint: string): Promise<string> {
  const tls = await loadTls(globals, globals.endpoints);
  return fetchMetrics(endpoint, tls, globals.commandTimeoutMs);
}
