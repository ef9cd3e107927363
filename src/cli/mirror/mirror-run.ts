// Implements `portal make-mirror`. It prints counts as etcdctl does, and reports transient errors
// on standard error.

import { OperationError, UsageError } from "../../base/operation-error.ts";
import type { Client } from "../../client/client.ts";
import { mirror } from "../../operations/mirror/mirror.ts";
import { SideError } from "../../operations/mirror/retry-transient.ts";
import { type CommandRun, singleArgument } from "../context/command-run.ts";
import { onInterrupt } from "../terminal/interrupt.ts";
import { secondClusterRun } from "./second-cluster.ts";

export interface MirrorFlags {
  readonly prefix: string;
  /** A string with --dest-prefix, and false with --no-dest-prefix. */
  readonly destPrefix?: string | boolean;
  readonly rev: number;
  readonly maxTxnOps: number;
}

const reportMs = 30_000;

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
    second.withClient((target) => mirrorUntilInterrupted(run, flags, source, target)),
  );
}

async function mirrorUntilInterrupted(
  { cli }: CommandRun,
  { prefix, destPrefix = true, rev, maxTxnOps }: MirrorFlags,
  source: Client,
  destination: Client,
): Promise<void> {
  const options = {
    prefix: Buffer.from(prefix),
    destinationPrefix: Buffer.from(destPrefix === true ? prefix : destPrefix || ""),
    startRevision: rev,
    maxTxnOperations: maxTxnOps,
  };
  using interruption = onInterrupt();
  let total = 0;
  const timer = setInterval(() => void cli.print(`${total}\n`), reportMs);
  try {
    await mirror(options, {
      source,
      destination,
      signal: interruption.signal,
      onCopied: (changes) => (total += changes),
      onUnavailable: (side, error) => cli.note(`${side}: ${error.message}; retrying`),
      onRecovered: (side) => cli.note(`${side}: reachable again`),
    });
  } catch (error) {
    if (!interruption.signal.aborted) throw toOperationError(error);
  } finally {
    clearInterval(timer);
  }
  await cli.print(`${total}\n`);
}

function toOperationError(error: unknown): unknown {
  if (!(error instanceof SideError)) return error;
  const hint = error.isCompacted
    ? "the source compacted changes that were not copied yet; restart without --rev"
    : undefined;
  return new OperationError(error.message, hint);
}
