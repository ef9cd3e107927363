// Reads the request logs of sites from all agents, as inputs for a LogMerger. An agent that cannot
// respond becomes a line of output, so that it does not hide the requests of the others.

import { LineFinder } from "../../../base/text/line-finder.ts";
import type { RequestLogKind, SiteLogRequest } from "../../shared/model/agent-requests.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { parseRequestLine } from "../../shared/protocols/request-lines.ts";
import { parseTimedLine, type TimedLine } from "../../shared/protocols/timed-lines.ts";
import type { Store } from "../../shared/store/store.ts";
import { queryAgent } from "../cluster/query-agent.ts";
import { type LogEntry, maxLogs, type OpenInput } from "./log-merger.ts";
import type { LogOptions } from "./read-log.ts";
import type { SiteAgent } from "./site-agents.ts";

export interface RequestLogSource extends SiteAgent {
  readonly worker: string;
}

interface RequestLogOptions
  extends Pick<LogOptions, "lines" | "follow" | "all" | "search" | "since"> {
  readonly kind: RequestLogKind;
  readonly timestamps?: boolean | undefined;
  /** Whether each line is a JSON object. */
  readonly json?: boolean | undefined;
}

const responseTimeoutMs = 5_000;

/** Returns one input for each source. The sources beyond `maxLogs` yield only a notice. */
export function requestLogInputs(
  store: Store,
  sources: readonly RequestLogSource[],
  options: RequestLogOptions,
): OpenInput[] {
  return sources.map(
    (source, index) =>
      async function* (signal) {
        const batches =
          index < maxLogs
            ? readLines(store, source, options, signal)
            : [notice(source, `is beyond the limit of ${maxLogs} logs`)];
        for await (const lines of batches) yield lines.map((it) => entryOf(source, it, options));
      },
  );
}

async function* readLines(
  store: Store,
  source: RequestLogSource,
  { kind, lines, follow, all, search, since }: RequestLogOptions,
  signal: AbortSignal,
): AsyncGenerator<TimedLine[], void> {
  const { worker, agent, problem } = source;
  if (problem && kind === "all") yield notice(source, problem);
  // A request to follow waits in the store until the agent has returned or has been upgraded.
  if (problem && !follow) return;
  const chunks = queryAgent<SiteLogRequest>(store, {
    agent,
    kind: "logRequest",
    subject: `the log of ${worker}`,
    request: { worker, requests: kind, lines, follow, all, search, since },
    timeoutMs: follow ? undefined : responseTimeoutMs,
    signal,
  });
  const finder = new LineFinder();
  try {
    for await (const chunk of chunks) yield finder.take(chunk).map(parseTimedLine);
  } catch (error) {
    // A followed log has no timeout, so its failure is that of the store or of Transfer.
    if (follow || !(error instanceof ControlError) || error.code !== "unavailable") throw error;
    yield notice(source, "did not respond");
  }
}

function notice({ agent }: SiteAgent, problem: string): TimedLine[] {
  const text = `portal: agent "${agent}" ${problem}, so its requests are missing\n`;
  return [{ at: undefined, text }];
}

function entryOf(
  { worker, agent }: RequestLogSource,
  { at = Date.now(), text }: TimedLine,
  { json, timestamps }: RequestLogOptions,
): LogEntry {
  if (json)
    return { at, output: `${JSON.stringify({ at, worker, agent, ...parseRequestLine(text) })}\n` };
  const time = timestamps ? `${new Date(at).toISOString()} ` : "";
  return { at, output: `${worker}/requests@${agent} | ${time}${text}` };
}
