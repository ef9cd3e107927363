// Implements `portal check perf`, with etcdctl's pass criteria, and `portal check datascale`, which
// reads the server's memory growth from its metrics.

import { OperationError, UsageError } from "../../../base/operation-error.ts";
import type { Client } from "../../../client/client.ts";
import {
  type CallStats,
  type LoadSize,
  pairBytes,
  type RateLoad,
  rateLoads,
  volumeLoads,
  writeAll,
  writeSteadily,
} from "../../../operations/check/write-load.ts";
import { fetchMetrics } from "../../../store/proxy/fetch-metrics.ts";
import type { CommandRun } from "../../context/command-run.ts";
import { withProgress } from "../../context/progress-bar.ts";
import { loadTls } from "../../context/tls-files.ts";
import { goJson } from "../../output/go-json.ts";
import { CommandError, ExitCode } from "../../terminal/exit-code.ts";
import { onInterrupt } from "../../terminal/interrupt.ts";
import { parseDurationMs } from "../../text/parse-number.ts";

interface CheckFlags {
  readonly load: string;
  readonly prefix: string;
  readonly autoCompact?: boolean;
  readonly autoDefrag?: boolean;
  readonly duration?: string;
}

const loadSizes: Readonly<Record<string, LoadSize>> = {
  s: "s",
  small: "s",
  m: "m",
  medium: "m",
  l: "l",
  large: "l",
  xl: "xl",
  xLarge: "xl",
};

/**
 * Maximum number of connections. Additional clients share them, as they would within one process.
 */
const maxConnections = 50;

const maxLatencySeconds = 0.5;
const maxDeviationSeconds = 0.1;

export async function checkPerf(
  run: CommandRun,
  args: readonly string[],
  flags: CheckFlags,
): Promise<void> {
  if (args.length > 0) throw new UsageError("check perf takes no arguments");
  const load = rateLoads[loadSize(flags.load)];
  const durationMs = parseDurationMs(flags.duration ?? "60s");
  if (durationMs === undefined || durationMs < 1_000) {
    throw new UsageError(`--duration: "${flags.duration}" is not a duration of at least 1s`);
  }
  const verdict = await withConnections(run, load.clients, async (connections) => {
    const [client] = connections as [Client];
    await requireEmptyPrefix(run, client, flags.prefix);
    using interruption = onInterrupt();
    const { signal } = interruption;
    const target = { connections, prefix: Buffer.from(flags.prefix), signal };
    const times = await withProgress(
      run.cli,
      "writing",
      (onProgress) => writeSteadily(load, durationMs, { ...target, onProgress }),
      (ms) => `${Math.round(ms / 1_000)}s`,
    );
    await cleanUp(run, client, flags);
    if (signal.aborted) throw new OperationError("interrupted before the check finished");
    return evaluate(times, load);
  });
  if (run.isJson) await run.cli.print(`${goJson(verdict.summary)}\n`);
  else await run.cli.print(verdict.lines.map((line) => `${line}\n`).join(""));
  if (!verdict.passed) throw new OperationError("");
}

function evaluate(times: CallStats, load: RateLoad) {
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

const memoryMetric = "process_resident_memory_bytes";

export async function checkDatascale(
  run: CommandRun,
  args: readonly string[],
  flags: CheckFlags,
): Promise<void> {
  if (args.length > 0) throw new UsageError("check datascale takes no arguments");
  const load = volumeLoads[loadSize(flags.load)];
  const { times, before, after } = await withConnections(run, load.clients, async (connections) => {
    const [client] = connections as [Client];
    await requireEmptyPrefix(run, client, flags.prefix);
    const before = await memoryOf(run, "before the put operations");
    const { pairs, clients } = load;
    await run.printText(
      `Start data scale check for work load [${pairs} key-value pairs, ${pairBytes} bytes per key-value, ${clients} concurrent clients].`,
    );
    using interruption = onInterrupt();
    const { signal } = interruption;
    const times = await withProgress(run.cli, "pairs", (onProgress) =>
      writeAll(load, { connections, prefix: Buffer.from(flags.prefix), signal, onProgress }),
    );
    const after = await memoryOf(run, "after the put operations");
    await cleanUp(run, client, flags);
    if (signal.aborted) throw new OperationError("interrupted before the check finished");
    return { times, before, after };
  });
  const usedMb = ((after - before) / (1024 * 1024)).toFixed(2);
  const passed = times.errors.size === 0;
  if (run.isJson) {
    const summary = { passed, pairs: times.count, memoryMb: Number(usedMb) };
    await run.cli.print(`${goJson(summary)}\n`);
  } else if (passed) {
    await run.cli.print(`PASS: Approximate system memory used : ${usedMb} MB.\n`);
  } else {
    await run.cli.print(times.errorLines.map((line) => `${line}\n`).join(""));
  }
  if (!passed) throw new OperationError("");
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

function loadSize(name: string): LoadSize {
  const size = loadSizes[name];
  if (size !== undefined) return size;
  throw new CommandError(ExitCode.badFeature, `unknown load option ${name}`, "use s, m, l or xl");
}

/** Opens one connection per client, up to `maxConnections`, and passes them to `use`. */
async function withConnections<Result>(
  run: CommandRun,
  clients: number,
  use: (connections: readonly Client[]) => Promise<Result>,
): Promise<Result> {
  const wanted = Math.min(clients, maxConnections);
  const open = (have: readonly Client[]): Promise<Result> =>
    have.length === wanted ? use(have) : run.withClient((client) => open([...have, client]));
  return open([]);
}

async function requireEmptyPrefix(run: CommandRun, client: Client, prefix: string) {
  const { count } = await client.kv.count({ prefix }, run.callOptions);
  if (count === 0) return;
  throw new CommandError(
    ExitCode.invalidInput,
    `prefix ${JSON.stringify(prefix)} has keys. Delete with '${run.cli.name} del --prefix ${prefix}' first`,
    "or choose another prefix with --prefix",
  );
}

/** Deletes the keys that the check wrote, then compacts and defragments if the flags ask for it. */
async function cleanUp(run: CommandRun, client: Client, flags: CheckFlags): Promise<void> {
  const options = { timeoutMs: 30_000 };
  try {
    const { revision } = await client.delete({ prefix: flags.prefix }, options);
    if (flags.autoCompact) {
      await run.cli.print(`Compacting with revision ${revision}\n`);
      await client.kv.compact(revision, { physical: true, ...options });
      await run.cli.print(`Compacted with revision ${revision}\n`);
    }
  } catch (error) {
    await run.cli.print(
      `FAIL: Cleanup failed during key deletion: ERROR(${(error as Error).message})\n`,
    );
  }
  if (!flags.autoDefrag) return;
  for (const endpoint of run.globals.endpoints) {
    await run.cli.print(`Defragmenting ${JSON.stringify(endpoint)}\n`);
    await run.withClient(({ maintenance }) => maintenance.defragment(options), [endpoint]);
    await run.cli.print(`Defragmented ${JSON.stringify(endpoint)}\n`);
  }
}
