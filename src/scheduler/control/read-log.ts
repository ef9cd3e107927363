// Reads one log from its agent. If the agent does not respond, falls back to the tail in the store.

import { LineFinder } from "../line-finder.ts";
import { keys } from "../model/keys.ts";
import { instanceId } from "../model/names.ts";
import type { LogRequest, TailRecord } from "../model/records.ts";
import type { Store } from "../store/store.ts";
import { ControlError } from "./control-error.ts";
import type { LogSource } from "./log-sources.ts";
import { queryAgent } from "./query-agent.ts";

type LogLocation = Pick<LogSource, "agent" | "worker" | "slot"> & Partial<LogSource>;

export interface LogOptions
  extends Pick<LogRequest, "lines" | "follow" | "all" | "stderr" | "search"> {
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
  const { follow, all, stderr, search, signal } = options;
  // Agents of earlier releases ignore `all`.
  const lines = all ? maxLines : options.lines;
  if (location.isTailOnly && tail) return yield textOfTail(tail, { ...options, lines });
  const chunks = queryAgent<LogRequest>(store, {
    agent,
    keyOf: keys.logRequest,
    subject: instanceId(worker, slot),
    signal,
    request: { worker, slot, lines, follow, all, stderr, search },
    // An idle log that is being followed produces no chunks, so there is no timeout.
    timeoutMs: follow ? undefined : search ? searchTimeoutMs : responseTimeoutMs,
  });
  let hasAnswered = false;
  try {
    // Agents of earlier releases ignore `search`, so filter the lines here as well.
    for await (const chunk of search ? linesOf(chunks, { search }) : chunks) {
      hasAnswered = true;
      yield chunk;
    }
  } catch (error) {
    if (hasAnswered || !tail || !(error instanceof ControlError)) throw error;
    yield textOfTail(tail, { ...options, lines });
  }
}

/** Regroups chunks into whole lines, filters them by `search`, and prefixes each with `label`. */
export async function* linesOf(
  chunks: AsyncIterable<Uint8Array>,
  { search, label = "" }: { readonly search?: string; readonly label?: string },
): AsyncGenerator<Uint8Array, void> {
  const finder = new LineFinder(search);
  const joined = (lines: readonly string[]) =>
    lines.length > 0 ? [Buffer.from(label + lines.join(label))] : [];
  for await (const chunk of chunks) yield* joined(finder.take(chunk));
  yield* joined(finder.finish());
}

function textOfTail(tail: TailRecord, { lines, stderr, search }: LogOptions): Uint8Array {
  const kept = (stderr ? tail.errorLines : tail.lines) ?? [];
  const found = new LineFinder(search).take(Buffer.from(kept.map((line) => `${line}\n`).join("")));
  const at = new Date(tail.at).toISOString();
  const note = `portal: agent "${tail.agent}" is unreachable; these are the last lines of its log as of ${at}\n`;
  return Buffer.from(found.slice(Math.max(0, found.length - lines)).join("") + note);
}
