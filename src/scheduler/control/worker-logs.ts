// Combines the logs of a worker's instances into one stream. With several logs, each line is
// prefixed with its instance. The logs are output one after another, or interleaved when they are
// followed.

import { anySignal } from "../../base/async/any-signal.ts";
import { errorText } from "../../base/error-text.ts";
import { LiveView } from "../../client/watch/live-view.ts";
import { keys } from "../model/keys.ts";
import { instanceId } from "../model/names.ts";
import { claimRecordSchema } from "../model/records.ts";
import { recordOf } from "../store/record.ts";
import type { KeyChange, Store } from "../store/store.ts";
import { ControlError } from "./control-error.ts";
import { FollowedLogs, maxLogs } from "./followed-logs.ts";
import { isChosen, type LogChoice, type LogSource } from "./log-sources.ts";
import { type LogOptions, linesOf, readLog } from "./read-log.ts";

export interface WorkerLogOptions extends Omit<LogOptions, "stderr">, LogChoice {
  /** The stream to read. The default is both. */
  readonly stream?: "stdout" | "stderr" | undefined;
}

type Chunks = AsyncGenerator<Uint8Array, void>;
type Log = LogSource & { readonly name: string; readonly stderr: boolean };

/**
 * Number of existing lines to show from an instance that starts while logs are followed. They cover
 * its output before the request reaches its agent.
 */
const newInstanceLines = 1_000;

/**
 * Yields the combined logs. With `follow`, the first chunk is empty. Throws a ControlError if one
 * stream is requested but the logs mix both.
 */
export async function* readWorkerLogs(
  store: Store,
  sources: readonly LogSource[],
  options: WorkerLogOptions,
): Chunks {
  const logs = logsOf(sources, options.stream);
  const shown = options.all && !options.follow ? logs : logs.slice(0, maxLogs);
  const names = new Set(shown.map(({ name }) => name));
  const width = Math.max(...Array.from(names, ({ length }) => length));
  const labelOf = ({ name }: Log) =>
    names.size === 1 && names.has(name) ? "" : `${name.padEnd(width)} | `;
  const open = (log: Log, more: Partial<LogOptions>) => {
    const chunks = readLog(store, log, { ...options, ...more, stderr: log.stderr });
    return logs.length === 1 && log === logs[0] ? chunks : labelled(chunks, labelOf(log));
  };
  if (options.follow) yield new Uint8Array(0);
  const current: Log[] = [];
  for (const [at, log] of shown.entries()) {
    const hasMoved = shown.slice(at + 1, at + 3).some(({ name }) => name === log.name);
    if (options.follow && !hasMoved && !log.isTailOnly) current.push(log);
    else yield* open(log, { follow: false });
    if (hasMoved && !log.isTailOnly)
      yield Buffer.from(`${labelOf(log)}portal: end of the log on agent "${log.agent}"\n`);
  }
  const missing = logs.length - shown.length;
  if (missing > 0)
    yield Buffer.from(`... and ${missing} more instances: name one to see its log\n`);
  const last = logs.at(-1);
  if (!options.follow || !last || options.signal.aborted) return;
  const done = new AbortController();
  const { signal, dispose } = anySignal([options.signal, done.signal]);
  const followed = new FollowedLogs(signal);
  const follow = (log: Log, lines: number) =>
    followed.add(`${log.name} ${log.agent}`, (signal) => open(log, { signal, lines }));
  for (const log of current) follow(log, options.lines);
  const onPlaced = (source: LogSource) => {
    if (!isChosen(source, options)) return;
    for (const log of logsOf([source], options.stream)) follow(log, newInstanceLines);
  };
  if (missing === 0) watchPlacements(store, last, signal, onPlaced);
  try {
    yield* followed;
  } finally {
    done.abort();
    dispose();
  }
}

/**
 * Calls `onPlaced` for each current and future placement of the worker, for example after scaling,
 * a move or a scheduled run.
 */
function watchPlacements(
  store: Store,
  like: LogSource,
  signal: AbortSignal,
  onPlaced: (source: LogSource) => void,
): void {
  const prefix = keys.claim(like.worker, "");
  const onChange = (changes: readonly KeyChange[]) => {
    for (const { type, entry } of changes) {
      const claim = type === "put" && recordOf(claimRecordSchema, entry);
      if (claim)
        onPlaced({
          ...like,
          ...claim,
          slot: entry.key.slice(prefix.length),
          isTailOnly: false,
          tail: undefined,
        });
    }
  };
  const view = new LiveView({ prefixes: [prefix], onChange }, { store });
  signal.addEventListener("abort", () => void view.close(), { once: true });
}

function logsOf(sources: readonly LogSource[], stream: WorkerLogOptions["stream"]): Log[] {
  const logs = sources.flatMap((source) => {
    const name = instanceId(source.worker, source.slot);
    if (stream) return source.isStderrApart ? { ...source, name, stderr: stream === "stderr" } : [];
    const errors = source.isStderrApart
      ? [{ ...source, name: `${name} stderr`, stderr: true }]
      : [];
    return [{ ...source, name, stderr: false }, ...errors];
  });
  if (logs.length > 0 || !sources[0]) return logs;
  const { worker } = sources[0];
  throw new ControlError(
    "invalid",
    `"${worker}" writes standard output and standard error to the same log`,
    {
      hint: `\`portal worker set ${worker} --stderr-apart\` restarts it with a log for each (logs.stderrApart)`,
    },
  );
}

/**
 * Labels the lines of one log. An error becomes a line of output, so that one unresponsive agent
 * does not end the other logs.
 */
async function* labelled(chunks: Chunks, label: string): Chunks {
  try {
    yield* linesOf(chunks, { label });
  } catch (error) {
    yield Buffer.from(`${label}(${errorText(error)})\n`);
  }
}
