// Implements `portal make-mirror`. It prints counts as etcdctl does, and reports transient errors
// on standard error.

import { OperationError, UsageError } from "../../base/operation-error.ts";
import { concatBytes } from "../../client/bytes.ts";
import type { Client } from "../../client/client.ts";
import type { KeyRange } from "../../client/kv/key-range.ts";
import {
  type Change,
  ChangeBatch,
  changeOf,
  defaultLimits,
} from "../../operations/mirror/change-batch.ts";
import { commitChanges } from "../../operations/mirror/commit-changes.ts";
import { readInBatches } from "../../operations/mirror/read-in-batches.ts";
import {
  iterateOnSide,
  type RetryOptions,
  retryTransient,
  type Side,
  SideError,
} from "../../operations/mirror/retry-transient.ts";
import type { CommandRun } from "../commands/command-run.ts";
import { singleArgument } from "../commands/command-run.ts";
import { secondClusterRun } from "../commands/migration/second-cluster.ts";
import { onInterrupt } from "../interrupt.ts";

export interface MirrorFlags {
  readonly prefix: string;
  /** A string with --dest-prefix, and false with --no-dest-prefix. */
  readonly destPrefix?: string | boolean;
  readonly rev: number;
  readonly maxTxnOps: number;
}

const reportMs = 30_000;
const maxBatchesAhead = 1_000;

export async function makeMirror(
  run: CommandRun,
  args: readonly string[],
  flags: MirrorFlags,
): Promise<void> {
  const destination = singleArgument(
    args,
    "make-mirror takes one destination argument",
    "e.g. portal make-mirror 10.0.0.9:2379",
  );
  const { argv } = run.cli;
  const hasFlag = (flag: string) =>
    argv.some((word) => word === flag || word.startsWith(`${flag}=`));
  if (hasFlag("--dest-prefix") && hasFlag("--no-dest-prefix")) {
    throw new UsageError(
      "`--dest-prefix` and `--no-dest-prefix` cannot be set at the same time, choose one",
    );
  }
  if (flags.maxTxnOps < 1) throw new UsageError("--max-txn-ops must be at least 1");
  const second = secondClusterRun(run, destination, "dest", { ...flags });
  // Probe the destination on its own first, so that a connection error names the right cluster.
  await second.withClient((client) => client.get("\0", run.callOptions));
  await run.withClient((source) =>
    second.withClient(async (target) => {
      using interruption = onInterrupt();
      await new Mirror(run, flags, { source, target, signal: interruption.signal }).run();
    }),
  );
}

class Mirror {
  readonly #run: CommandRun;
  readonly #flags: MirrorFlags;
  readonly #source: Client;
  readonly #target: Client;
  readonly #signal: AbortSignal;
  readonly #retryOptions: RetryOptions;
  readonly #prefix: Buffer;
  readonly #batch: ChangeBatch;
  #total = 0;
  #isInterrupted = false;

  constructor(
    run: CommandRun,
    flags: MirrorFlags,
    dependencies: {
      readonly source: Client;
      readonly target: Client;
      readonly signal: AbortSignal;
    },
  ) {
    this.#run = run;
    this.#flags = flags;
    this.#source = dependencies.source;
    this.#target = dependencies.target;
    this.#signal = dependencies.signal;
    this.#prefix = Buffer.from(flags.prefix);
    this.#batch = new ChangeBatch({ ...defaultLimits, operations: flags.maxTxnOps });
    this.#retryOptions = {
      signal: dependencies.signal,
      onUnavailable: (side, error) => this.#reportUnavailable(side, error),
      onRecovered: (side) => run.cli.note(`${side}: reachable again`),
    };
  }

  async run(): Promise<void> {
    const timer = setInterval(() => void this.#run.cli.print(`${this.#total}\n`), reportMs);
    try {
      const { rev } = this.#flags;
      const from = rev > 1 ? rev : await retryTransient(() => this.#copyAll(), this.#retryOptions);
      await this.#follow(from);
    } catch (error) {
      if (!this.#signal.aborted) throw toOperationError(error);
    } finally {
      clearInterval(timer);
    }
    await this.#run.cli.print(`${this.#total}\n`);
  }

  /** Copies the existing keys, and resolves to the first revision to watch. */
  async #copyAll(): Promise<number> {
    let revision = 0;
    for await (const page of iterateOnSide("source", this.#source.kv.pages(this.#keys))) {
      revision ||= page.revision;
      for (const kv of page.kvs) {
        await this.#add({
          kind: "put",
          key: this.#destinationKey(kv.key),
          value: kv.value,
          lease: 0n,
        });
      }
      if (this.#signal.aborted) throw this.#signal.reason;
    }
    await this.#send();
    return revision + 1;
  }

  async #follow(startRevision: number): Promise<void> {
    const watcher = this.#source.watch(this.#keys, {
      startRevision,
      signal: this.#signal,
      onInterrupted: (error) => {
        if (!this.#isInterrupted) this.#reportUnavailable("source", error as Error);
        this.#isInterrupted = true;
      },
    });
    const batches = iterateOnSide("source", watcher.batches());
    for await (const some of readInBatches(batches, maxBatchesAhead)) {
      for (const event of some.flatMap(({ events }) => events)) {
        await this.#add(changeOf(event, this.#destinationKey(event.kv.key)));
      }
      await this.#send();
      this.#isInterrupted = false;
    }
  }

  async #add(change: Change): Promise<void> {
    if (!this.#batch.add(change)) {
      await this.#send();
      this.#batch.add(change);
    }
  }

  async #send(): Promise<void> {
    const { changes } = this.#batch;
    if (changes.length === 0) return;
    this.#batch.clear();
    const withoutLeases = () => commitChanges(this.#target, changes);
    await retryTransient(withoutLeases, this.#retryOptions);
    this.#total += changes.length;
  }

  get #keys(): KeyRange {
    return { prefix: this.#prefix };
  }

  #destinationKey(key: Uint8Array): Uint8Array {
    const { destPrefix } = this.#flags;
    if (destPrefix === undefined || destPrefix === true) return key;
    const rest = key.subarray(this.#prefix.length);
    return destPrefix === false ? rest : concatBytes(Buffer.from(destPrefix), rest);
  }

  #reportUnavailable(side: Side, error: Error): void {
    this.#run.cli.note(`${side}: ${error.message}; retrying`);
  }
}

function toOperationError(error: unknown): unknown {
  if (!(error instanceof SideError)) return error;
  const hint = error.isCompacted
    ? "the source compacted changes that were not copied yet; restart without --rev"
    : undefined;
  return new OperationError(error.message, hint);
}
