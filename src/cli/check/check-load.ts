// Code shared by `check perf` and `check datascale`: load sizes, connections, cleanup and latency
// statistics.

import type { Client } from "../../client/client.ts";
import type { CommandRun } from "../commands/command-run.ts";
import { CommandError, ExitCode } from "../exit-code.ts";

export interface CheckFlags {
  readonly load: string;
  readonly prefix: string;
  readonly autoCompact?: boolean;
  readonly autoDefrag?: boolean;
  readonly duration?: string;
}

export type LoadSize = "s" | "m" | "l" | "xl";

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

export function loadSize(name: string): LoadSize {
  const size = loadSizes[name];
  if (size !== undefined) return size;
  throw new CommandError(ExitCode.badFeature, `unknown load option ${name}`, "use s, m, l or xl");
}

/** Opens one connection per client, up to `maxConnections`, and passes them to `use`. */
export async function withConnections<Result>(
  run: CommandRun,
  clients: number,
  use: (connections: readonly Client[]) => Promise<Result>,
): Promise<Result> {
  const wanted = Math.min(clients, maxConnections);
  const open = (have: readonly Client[]): Promise<Result> =>
    have.length === wanted ? use(have) : run.withClient((client) => open([...have, client]));
  return open([]);
}

export async function requireEmptyPrefix(run: CommandRun, client: Client, prefix: string) {
  const { count } = await client.kv.count({ prefix }, run.callOptions);
  if (count === 0) return;
  throw new CommandError(
    ExitCode.invalidInput,
    `prefix ${JSON.stringify(prefix)} has keys. Delete with '${run.cli.name} del --prefix ${prefix}' first`,
    "or choose another prefix with --prefix",
  );
}

/** Deletes the keys that the check wrote, then compacts and defragments if the flags ask for it. */
export async function cleanUp(run: CommandRun, client: Client, flags: CheckFlags): Promise<void> {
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

/** Collects the latencies and errors of calls. */
export class CallStats {
  readonly errors = new Map<string, number>();
  #count = 0;
  #sum = 0;
  #sumOfSquares = 0;
  slowestSeconds = 0;
  readonly #startedMs = performance.now();
  #endedMs = this.#startedMs;

  /** Runs one call and records its latency or its error. */
  async measure(call: () => Promise<unknown>): Promise<void> {
    const startedMs = performance.now();
    try {
      await call();
    } catch (error) {
      const { message } = error as Error;
      this.errors.set(message, (this.errors.get(message) ?? 0) + 1);
      return;
    } finally {
      this.#endedMs = performance.now();
    }
    const seconds = (performance.now() - startedMs) / 1_000;
    this.#count += 1;
    this.#sum += seconds;
    this.#sumOfSquares += seconds * seconds;
    this.slowestSeconds = Math.max(this.slowestSeconds, seconds);
  }

  get count(): number {
    return this.#count;
  }

  get perSecond(): number {
    const seconds = (this.#endedMs - this.#startedMs) / 1_000;
    return seconds > 0 ? this.#count / seconds : 0;
  }

  get standardDeviationSeconds(): number {
    if (this.#count === 0) return 0;
    const mean = this.#sum / this.#count;
    return Math.sqrt(Math.max(0, this.#sumOfSquares / this.#count - mean * mean));
  }

  get errorLines(): string[] {
    if (this.errors.size === 0) return [];
    const lines = [...this.errors].map(([message, times]) => `FAIL: ERROR(${message}) -> ${times}`);
    return ["FAIL: too many errors", ...lines];
  }
}
