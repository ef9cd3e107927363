// Implements the commands that query agents: `portal worker logs`, `portal worker usage` and
// `portal agents usage`.

import { StringDecoder } from "node:string_decoder";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import { escapeOutput } from "../../base/text/escape-controls.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import { logsQuerySchema, type UsageView } from "../../scheduler/commands/api/monitoring-api.ts";
import { rangeOf } from "../../scheduler/commands/monitoring/log-range.ts";
import { logSourceList, readLogSources } from "../../scheduler/commands/monitoring/log-sources.ts";
import { type LogsQuery, queryLogs } from "../../scheduler/commands/monitoring/query-logs.ts";
import { maxLines } from "../../scheduler/commands/monitoring/read-log.ts";
import { readAgentUsage, readWorkerUsage } from "../../scheduler/commands/monitoring/read-usage.ts";
import type { UsageSpan } from "../../scheduler/shared/model/agent-requests.ts";
import { check } from "../../scheduler/shared/model/check.ts";
import type { Store } from "../../scheduler/shared/store/store.ts";
import type { CommandRun } from "../context/command-run.ts";
import { plainTable, type Screen } from "../output/plain-table.ts";
import { onInterrupt } from "../terminal/interrupt.ts";
import { onlyName, withAuthor } from "./scheduler-run.ts";

const barCharacters = "▁▂▃▄▅▆▇█";
/** Width of a sparkline, chosen so that the whole row fits in 80 columns. */
const sparklineWidth = 40;

export interface LogFlags {
  readonly follow?: boolean;
  readonly lines?: number;
  readonly all?: boolean;
  readonly since?: string;
  readonly timestamps?: boolean;
  readonly search?: string;
  readonly stdout?: boolean;
  readonly stderr?: boolean;
  readonly agent?: string;
  readonly requests?: boolean;
  readonly failures?: boolean;
  readonly list?: boolean;
}

export interface UsageFlags {
  readonly day?: boolean;
}

export async function logs(run: CommandRun, words: string[], flags: LogFlags): Promise<void> {
  const [name = "", slot] = onlyName(words, "worker", "portal worker logs demo").split("/");
  await (flags.list ? listLogs(run, name) : printLogs(run, () => ({ name, slot }), flags));
}

/** Selects the logs of the worker `name`, or with `app` those of the app's processes. */
export interface LogSelection extends Pick<LogsQuery, "slot" | "app" | "process" | "failures"> {
  readonly name: string;
}

export async function printLogs(
  run: CommandRun,
  select: (store: Store) => LogSelection | Promise<LogSelection>,
  flags: LogFlags,
): Promise<void> {
  const { follow = false, lines = 0, agent, stdout = false, stderr = false } = flags;
  const { requests, failures, timestamps = requests } = flags;
  if (lines > maxLines) {
    throw new UsageError(
      `--lines: ${lines} is too large`,
      `the maximum is ${maxLines}; use --all to show all retained lines`,
    );
  }
  const stream = stdout === stderr ? undefined : stdout ? "stdout" : "stderr";
  using interruption = onInterrupt();
  const { signal } = interruption;
  await withAuthor(run, async ({ store }) => {
    const search = check(logsQuerySchema.shape.search, flags.search, "--search");
    const range = rangeOf(flags, Date.now());
    // Visitors can influence a log, and a terminal obeys sequences that set its clipboard or type text.
    const decoder = run.cli.io.stdout.isTTY ? new StringDecoder() : undefined;
    const { name, ...choice } = await select(store);
    for await (const chunk of queryLogs(store, name, {
      agent,
      requests,
      failures,
      ...choice,
      json: run.isJson,
      follow,
      ...range,
      timestamps,
      search,
      stream,
      signal,
    })) {
      await run.cli.print(decoder ? Buffer.from(escapeOutput(decoder.write(chunk))) : chunk);
    }
  });
}

async function listLogs(run: CommandRun, name: string): Promise<void> {
  const { sources } = logSourceList(
    await withAuthor(run, ({ store }) => readLogSources(store, name)),
  );
  if (run.isJson) return run.printJson({ sources });
  const rows = sources.map(({ slot, agent, isGone, isTailOnly }) => [
    `${name}/${slot}`,
    agent,
    isTailOnly ? "last lines only: the agent is lost" : isGone ? "ended" : "current",
  ]);
  await run.cli.print(plainTable(["INSTANCE", "AGENT", "LOG"], rows, run.screen));
}

export const workerUsage = usageOf("worker", "portal worker usage demo", readWorkerUsage);
export const agentUsage = usageOf("agent", "portal agents usage node-2", readAgentUsage);

function usageOf(what: string, example: string, read: typeof readWorkerUsage) {
  return async (run: CommandRun, words: string[], flags: UsageFlags): Promise<void> => {
    const name = onlyName(words, what, example);
    const span = flags.day ? "day" : "hour";
    const usage = await withAuthor(run, ({ store }) => read(store, name, span, Date.now()));
    await (run.isJson ? run.printJson(usage) : run.cli.print(usageText(usage, span, run.screen)));
    if (usage.missing.length > 0 && usage.cpuUsed.every((value) => value === null)) {
      throw new OperationError(`cannot read the usage of ${name}`);
    }
  };
}

/** Formats CPU and memory usage as sparklines. Periods without measurements are blank. */
function usageText(usage: UsageView, span: UsageSpan, screen: Screen): string {
  const missing = usage.missing
    .map((agent) => `Agent "${agent}" did not respond, so its usage is not included.\n`)
    .join("");
  if (usage.cpuUsed.every((value) => value === null)) {
    return (
      missing || `Nothing was measured during the last ${span}; agents measure every 10 seconds.\n`
    );
  }
  const rows = [
    ["cores", ...cellsOf(usage.cpuUsed, (cores) => cores.toFixed(2))],
    ["memory", ...cellsOf(usage.memoryBytes, (bytes) => humanBytes(Math.round(bytes)))],
  ];
  return (
    plainTable(["", `LAST ${span.toUpperCase()}`, "LAST", "MEAN", "MAX"], rows, screen) + missing
  );
}

function cellsOf(values: readonly (number | null)[], format: (value: number) => string): string[] {
  const known = values.filter((value) => value !== null);
  const max = Math.max(...known);
  const mean = known.reduce((sum, value) => sum + value, 0) / known.length;
  const edge = (column: number) => Math.round((column * values.length) / sparklineWidth);
  const bars = Array.from({ length: sparklineWidth }, (_, column) => {
    const part = values.slice(edge(column), edge(column + 1)).filter((value) => value !== null);
    return part.length === 0
      ? " "
      : barCharacters[Math.round((Math.max(...part) / (max || 1)) * (barCharacters.length - 1))];
  });
  return [bars.join(""), ...[known.at(-1) ?? 0, mean, max].map(format)];
}
