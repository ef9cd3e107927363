// Combines the logs of a worker or an app into one stream. With several logs, the lines are merged
// in time order, and each is prefixed with its instance.

import { anySignal } from "../../../base/async/abort.ts";
import { LiveView } from "../../../client/watch/live-view.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { keys, prefixes } from "../../shared/model/keys.ts";
import { instanceId } from "../../shared/model/names.ts";
import { claimRecordSchema } from "../../shared/model/records.ts";
import type { TimedLine } from "../../shared/protocols/timed-lines.ts";
import { recordOf } from "../../shared/store/record.ts";
import type { KeyChange, Store } from "../../shared/store/store.ts";
import { type LogEntry, LogMerger, maxLogs, type OpenInput } from "./log-merger.ts";
import { isChosen, type LogChoice, type LogSource } from "./log-sources.ts";
import { type LogOptions, readLog, readsHistory, readTimedLines } from "./read-log.ts";

export interface WorkerLogOptions extends Omit<LogOptions, "stderr" | "times">, LogChoice {
  /** Whether each line is prefixed with its time. */
  readonly timestamps?: boolean | undefined;
  /** The stream to read. The default is both. */
  readonly stream?: "stdout" | "stderr" | undefined;
  /** These are merged with the last group of the instances' logs. */
  readonly requestLogs?: readonly OpenInput[];
}

type Chunks = AsyncGenerator<Uint8Array, void>;
type Log = LogSource & { readonly name: string; readonly stderr: boolean };

/**
 * Number of existing lines to show from an instance that starts while logs are followed. They cover
 * its output before the request reaches its agent.
 */
const newInstanceLines = 1_000;

/**
 * Yields the combined logs. With `follow`, the first chunk is empty. A log whose agent does not
 * respond becomes a line of output. Throws a ControlError if no log can be read, or if one stream is
 * requested but the logs mix both.
 */
export async function* readWorkerLogs(
  store: Store,
  sources: readonly LogSource[],
  options: WorkerLogOptions,
): Chunks {
  const { requestLogs = [] } = options;
  const logs = logsOf(sources, options.stream);
  const shown = readsHistory(options) && !options.follow ? logs : newestLogs(logs);
  const done = new AbortController();
  const { signal, dispose } = anySignal([options.signal, done.signal]);
  const reader = new EntryReader(store, shown, options);
  const missing = logs.length - shown.length;
  const omitted =
    missing > 0
      ? [Buffer.from(`... and ${missing} more instances: name one to see its log\n`)]
      : [];
  // The logs that one instance has left on several agents are read one after another.
  const chains = new Map<string, Log[]>();
  for (const log of shown) chains.set(log.name, [...(chains.get(log.name) ?? []), log]);
  const all = [...chains.values()];
  const merge = (group: readonly Log[][]) => {
    const merger = new LogMerger({ follow: options.follow, signal });
    for (const chain of group)
      merger.add(keyOf(chain.at(-1)), (signal) => reader.read(chain, { signal }), isRun(chain[0]));
    if (group.at(-1) === all.at(-1)) for (const open of requestLogs) merger.pin(open);
    return merger;
  };
  try {
    if (!options.follow) {
      for (let at = 0; at === 0 || at < all.length; at += maxLogs)
        yield* merge(all.slice(at, at + maxLogs));
      yield* reader.failureLines();
      return yield* omitted;
    }
    const live = shown.find(({ isTailOnly }) => !isTailOnly);
    if (live || requestLogs.length > 0) await checkAccess(store, live?.agent);
    yield new Uint8Array(0);
    yield* omitted;
    if (signal.aborted) return;
    const merger = merge(all);
    const onPlaced = (source: LogSource) => {
      if (!isChosen(source, options)) return;
      for (const log of logsOf([source], options.stream)) {
        merger.add(
          keyOf(log),
          (signal) => reader.read([log], { signal, lines: newInstanceLines }),
          isRun(log),
        );
      }
    };
    const worker = logs[0]?.worker ?? options.worker;
    const name = options.app ?? (worker && `${worker}/`);
    if (name && logs.every((log) => log.isGone || shown.includes(log)))
      watchPlacements(store, prefixes.claims + name, sources, signal, onPlaced);
    yield* merger;
  } finally {
    done.abort();
    dispose();
  }
}

/** Selects `maxLogs` logs and keeps their order. It prefers current ones, and then recent ones. */
function newestLogs(logs: readonly Log[]): Log[] {
  const endOf = ({ isGone, tail }: Log) => (isGone ? (tail?.at ?? 0) : Number.MAX_SAFE_INTEGER);
  const newest = new Set(logs.toSorted((a, b) => endOf(b) - endOf(a)).slice(0, maxLogs));
  return logs.filter((log) => newest.has(log));
}

/**
 * Rejects unless the user may send requests to agents and consume the responses. A caller takes the
 * first chunk as success, so the refusal must come before it. Deleting absent keys changes nothing.
 */
async function checkAccess(store: Store, agent = "any"): Promise<void> {
  if (store.queryAgent) return;
  const absent = [keys.logRequest(agent, "check"), `${prefixes.logChunks}check`];
  await store.commit(
    [],
    absent.map((key) => ({ delete: key })),
  );
}

/** Reads logs as entries that are formatted for output. */
class EntryReader {
  readonly #store: Store;
  readonly #logs: readonly Log[];
  readonly #options: WorkerLogOptions;
  readonly #names: ReadonlySet<string>;
  readonly #width: number;
  /** Whether the output may have other lines than those of one worker's instances. */
  readonly #isMixed: boolean;
  readonly #failures = new Map<Log, ControlError>();

  constructor(store: Store, logs: readonly Log[], options: WorkerLogOptions) {
    this.#store = store;
    this.#logs = logs;
    this.#options = options;
    this.#isMixed = Boolean(options.app || options.requestLogs?.length);
    this.#names = new Set(logs.map(({ name }) => name));
    this.#width = logs.reduce((width, { name }) => Math.max(width, name.length), 0);
  }

  /** Reads the logs of one instance, oldest first. Only the last one is followed. */
  async *read(chain: readonly Log[], more: Partial<LogOptions>): AsyncGenerator<LogEntry[], void> {
    for (const log of chain) {
      const isLast = log === chain.at(-1);
      const follow = this.#options.follow && isLast && !log.isTailOnly;
      const range = log.skipsOldLines && { lines: 0, all: false, since: undefined };
      const options = { ...this.#options, ...more, ...range, follow, stderr: log.stderr };
      const isOnlyLog = !this.#isMixed && this.#logs.length === 1 && log === this.#logs[0];
      if (isOnlyLog && !options.timestamps && options.since === undefined) {
        // A single log is passed on byte for byte, including an unfinished last line.
        for await (const output of readLog(this.#store, log, options))
          yield [{ at: Date.now(), output }];
        return;
      }
      let at: number | undefined;
      try {
        for await (const lines of readTimedLines(this.#store, log, options)) {
          at = lines.at(-1)?.at ?? at;
          yield lines.map((line) => this.#entry(log, line));
        }
      } catch (error) {
        if (isOnlyLog || !(error instanceof ControlError)) throw error;
        // A lost Transfer or a revoked token ends every log, and the caller would wait forever.
        if (follow && this.#store.queryAgent) throw error;
        if (options.follow) yield [this.#entry(log, { at, text: `(${error.message})\n` })];
        else this.#failures.set(log, error);
      }
      if (isLast || log.isTailOnly) continue;
      yield [this.#entry(log, { at, text: `portal: end of the log on agent "${log.agent}"\n` })];
    }
  }

  /** Returns a line for each log that could not be read. Throws if that applies to all logs. */
  failureLines(): Uint8Array[] {
    const [first] = this.#failures.values();
    if (first && this.#failures.size === this.#logs.length) throw first;
    return Array.from(this.#failures, ([log, { message }]) =>
      Buffer.from(`${this.#labelOf(log)}(${message})\n`),
    );
  }

  #entry(log: Log, { at, text }: TimedLine): LogEntry {
    const time = this.#options.timestamps
      ? `${at === undefined ? "-" : new Date(at).toISOString()} `
      : "";
    return { at: at ?? 0, output: this.#labelOf(log) + time + text };
  }

  #labelOf({ name }: Log): string {
    const isOnlyName = !this.#isMixed && this.#names.size === 1 && this.#names.has(name);
    return isOnlyName ? "" : `${name.padEnd(this.#width)} | `;
  }
}

function isRun(log: Log | undefined): boolean {
  return log?.slot.startsWith("at-") ?? false;
}

/** The key differs for a lost agent's log, so that it is followed when the agent returns. */
function keyOf(log: Log | undefined): string {
  return `${log?.name} ${log?.agent} ${log?.isTailOnly}`;
}

/**
 * Calls `onPlaced` for each current and future claim under `prefix`, for example after scaling, a
 * move or a scheduled run.
 */
function watchPlacements(
  store: Store,
  prefix: string,
  known: readonly LogSource[],
  signal: AbortSignal,
  onPlaced: (source: LogSource) => void,
): void {
  const onChange = (changes: readonly KeyChange[]) => {
    for (const { type, entry } of changes) {
      const claim = type === "put" && recordOf(claimRecordSchema, entry);
      if (!claim) continue;
      const [worker = "", slot = ""] = entry.key.slice(prefixes.claims.length).split("/");
      const isStderrApart = known.findLast((it) => it.worker === worker)?.isStderrApart ?? false;
      const current = { isGone: false, isTailOnly: false, category: "listed" } as const;
      onPlaced({ ...claim, ...current, worker, slot, isStderrApart, tail: undefined });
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
