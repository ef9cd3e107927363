// The logs of a worker's instances as one text: that of one as it is, those of several with the instance in front of
// each line; one after the other, or, when they are followed, as they come.

import { errorText } from "../../base/error-text.ts";
import { instanceId } from "../model/names.ts";
import type { Store } from "../store/store.ts";
import { ControlError } from "./control-error.ts";
import type { LogSource } from "./log-sources.ts";
import { type LogOptions, linesOf, readLog } from "./read-log.ts";

export interface WorkerLogOptions extends Omit<LogOptions, "stderr"> {
  /** Without it both. */
  readonly stream?: "stdout" | "stderr" | undefined;
}

type Chunks = AsyncGenerator<Uint8Array, void>;

/** An agent answers 64 readers at a time. */
const logsMax = 50;

/** Throws a ControlError when one stream is asked for of logs that have both. */
export async function* readWorkerLogs(
  store: Store,
  sources: readonly LogSource[],
  options: WorkerLogOptions,
): Chunks {
  const logs = logsOf(sources, options.stream);
  const [only] = logs;
  if (only && logs.length === 1)
    return yield* readLog(store, only, { ...options, stderr: only.stderr });
  const shown = options.all && !options.follow ? logs : logs.slice(0, logsMax);
  const names = new Set(shown.map(({ name }) => name));
  const width = Math.max(...Array.from(names, ({ length }) => length));
  const followed: Chunks[] = [];
  for (const [at, log] of shown.entries()) {
    const label = names.size > 1 ? `${log.name.padEnd(width)} | ` : "";
    const hasMoved = shown.slice(at + 1, at + 3).some(({ name }) => name === log.name);
    const follow = options.follow && !hasMoved;
    const lines = labelled(readLog(store, log, { ...options, follow, stderr: log.stderr }), label);
    if (follow) followed.push(lines);
    else yield* lines;
    if (hasMoved && !log.isTailOnly)
      yield Buffer.from(`${label}portal: up to here on agent "${log.agent}"\n`);
  }
  const missing = logs.length - shown.length;
  if (missing > 0)
    yield Buffer.from(`... and ${missing} more instances: name one to see its log\n`);
  yield* merged(followed);
}

function logsOf(sources: readonly LogSource[], stream: WorkerLogOptions["stream"]) {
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

async function* merged(sources: readonly Chunks[]): Chunks {
  const next = async (source: Chunks) => ({
    source,
    result: await source.next(),
  });
  const waiting = new Map(sources.map((source) => [source, next(source)]));
  try {
    while (waiting.size > 0) {
      const { source, result } = await Promise.race(waiting.values());
      if (result.done) {
        waiting.delete(source);
      } else {
        waiting.set(source, next(source));
        yield result.value;
      }
    }
  } finally {
    // Those that wait for a line end with the signal.
    for (const source of sources) void source.return().catch(() => undefined);
  }
}
