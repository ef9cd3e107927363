// The logs of a worker's instances as one text: that of one as it is, those of several with the instance in front of
// each line; one after the other, or, when they are followed, as they come.

import { anySignal } from "../../base/async/any-signal.ts";
import { errorText } from "../../base/error-text.ts";
import { LiveView } from "../../client/live-view.ts";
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
  /** Without it both. */
  readonly stream?: "stdout" | "stderr" | undefined;
}

type Chunks = AsyncGenerator<Uint8Array, void>;
type Log = LogSource & { readonly name: string; readonly stderr: boolean };

/** Of what an instance has printed before its agent hears that it is followed. */
const NEWCOMER_LINES = 1_000;

/** Throws a ControlError when one stream is asked for of logs that have both. Who follows gets an empty chunk first. */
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
      yield Buffer.from(`${labelOf(log)}portal: up to here on agent "${log.agent}"\n`);
  }
  const missing = logs.length - shown.length;
  if (missing > 0)
    yield Buffer.from(`... and ${missing} more instances: name one to see its log\n`);
  const last = logs.at(-1);
  if (!options.follow || !last || options.signal.aborted) return;
  const over = new AbortController();
  const { signal, dispose } = anySignal([options.signal, over.signal]);
  const followed = new FollowedLogs(signal);
  const follow = (log: Log, lines: number) =>
    followed.add(`${log.name} ${log.agent}`, (signal) => open(log, { signal, lines }));
  for (const log of current) follow(log, options.lines);
  const onPlaced = (source: LogSource) => {
    if (!isChosen(source, options)) return;
    for (const log of logsOf([source], options.stream)) follow(log, NEWCOMER_LINES);
  };
  if (missing === 0) watchPlaces(store, last, signal, onPlaced);
  try {
    yield* followed;
  } finally {
    over.abort();
    dispose();
  }
}

/** Tells of each instance of the worker that has a place or gets one: scaled up, moved, the next run of a schedule. */
function watchPlaces(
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
    `"${worker}" has standard output and standard error in one log`,
    {
      hint: `\`portal worker set ${worker} --stderr-apart\` restarts it with a log for each (logs.stderrApart)`,
    },
  );
}

/** One instance whose agent is silent does not end the others. */
async function* labelled(chunks: Chunks, label: string): Chunks {
  try {
    yield* linesOf(chunks, { label });
  } catch (error) {
    yield Buffer.from(`${label}(${errorText(error)})\n`);
  }
}
