// Reads one log from its agent. If the agent does not respond, falls back to the tail in the store.

import { LineFinder } from "../../../base/text/line-finder.ts";
import type { LogRequest } from "../../shared/model/agent-requests.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { instanceId } from "../../shared/model/names.ts";
import type { TailRecord } from "../../shared/model/records.ts";
import {
  formatTimedLine,
  parseTimedLine,
  type TimedLine,
} from "../../shared/protocols/timed-lines.ts";
import type { Store } from "../../shared/store/store.ts";
import { queryAgent } from "../cluster/query-agent.ts";
import type { LogSource } from "./log-sources.ts";

type LogLocation = Pick<LogSource, "agent" | "worker" | "slot"> & Partial<LogSource>;

export interface LogOptions
  extends Pick<LogRequest, "lines" | "follow" | "all" | "stderr" | "search" | "times" | "since"> {
  readonly signal: AbortSignal;
}

/** Largest line count that agents accept. */
export const maxLines = 100_000;
const responseTimeoutMs = 10_000;
/** Timeout for a search, which may have to scan gigabytes. */
const searchTimeoutMs = 60_000;

/**
 * Yields the log until it ends or the signal aborts. Throws a ControlError if the agent does not
 * respond and the store has no tail.
 */
export async function* readLog(
  store: Store,
  location: LogLocation,
  options: LogOptions,
): AsyncGenerator<Uint8Array, void> {
  const { agent, worker, slot, tail } = location;
  const { follow, all, stderr, search, times, since, signal } = options;
  // Agents of earlier releases ignore `all`.
  const lines = all ? maxLines : options.lines;
  if (location.isTailOnly && tail) return yield textOfTail(tail, { ...options, lines });
  const chunks = queryAgent<LogRequest>(store, {
    agent,
    kind: "logRequest",
    subject: instanceId(worker, slot),
    signal,
    request: { worker, slot, lines, follow, all, stderr, search, times, since },
    // An idle log that is being followed produces no chunks, so there is no timeout.
    timeoutMs: follow ? undefined : search ? searchTimeoutMs : responseTimeoutMs,
  });
  let hasAnswered = false;
  try {
    // Agents of earlier releases ignore `search`, so filter the lines here as well.
    for await (const chunk of search && !times ? matchingLines(chunks, search) : chunks) {
      hasAnswered = true;
      yield chunk;
    }
  } catch (error) {
    // A followed log has no timeout, so its failure does not mean that the agent is unreachable.
    if (hasAnswered || follow || !tail || !(error instanceof ControlError)) throw error;
    yield textOfTail(tail, { ...options, lines });
  }
}

/**
 * Like `readLog`, but yields whole lines with their times. Also throws a ControlError if `since` is
 * set and the agent cannot apply it.
 */
export async function* readTimedLines(
  store: Store,
  location: LogLocation,
  options: LogOptions,
): AsyncGenerator<TimedLine[], void> {
  const search = options.search?.toLowerCase() ?? "";
  let at: number | undefined;
  const parse = (line: string): TimedLine | [] => {
    const parsed = parseTimedLine(line);
    // The rest of an overlong line has no time of its own.
    at = parsed.at ?? at;
    if (at !== undefined) return { at, text: parsed.text };
    if (options.since === undefined) return line.toLowerCase().includes(search) ? parsed : [];
    const message = `Agent "${location.agent}" did not send the times of its log lines`;
    throw new ControlError("conflict", message, { hint: "upgrade the agent, or omit --since" });
  };
  const chunks = readLog(store, location, { ...options, times: true });
  for await (const lines of linesOf(chunks, "")) yield lines.flatMap(parse);
}

/** Whether a query reaches further back than the last lines of each log. */
export function readsHistory({ all, since, search }: Partial<LogOptions>): boolean {
  return Boolean(all || search) || since !== undefined;
}

async function* matchingLines(chunks: AsyncIterable<Uint8Array>, search: string) {
  for await (const lines of linesOf(chunks, search)) {
    if (lines.length > 0) yield Buffer.from(lines.join(""));
  }
}

async function* linesOf(chunks: AsyncIterable<Uint8Array>, search: string) {
  const finder = new LineFinder(search);
  for await (const chunk of chunks) yield finder.take(chunk);
  yield finder.finish();
}

/** The store has no times for these lines, so they all get the time of the copy. */
function textOfTail(tail: TailRecord, options: LogOptions): Uint8Array {
  const { lines, stderr, search, times, since = 0 } = options;
  const kept = tail.at < since ? [] : ((stderr ? tail.errorLines : tail.lines) ?? []);
  const found = new LineFinder(search).take(Buffer.from(kept.map((line) => `${line}\n`).join("")));
  const copied = new Date(tail.at).toISOString();
  const note = `portal: agent "${tail.agent}" is unreachable; these are the last lines of its log as of ${copied}\n`;
  const at = times ? tail.at : undefined;
  const shown = [...found.slice(Math.max(0, found.length - lines)), note];
  return Buffer.from(shown.map((text) => formatTimedLine({ at, text })).join(""));
}
