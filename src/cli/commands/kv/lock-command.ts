// Defines `portal lock`, which holds a distributed lock until interrupted or while a command runs.

import type { Command } from "commander";
import { OperationError, UsageError } from "../../../base/operation-error.ts";
import type { Client } from "../../../client/client.ts";
import type { Lock } from "../../../client/recipes/lock.ts";
import { spawnForeground } from "../../../io/process/foreground.ts";
import { type Cli, type CommandRun, clientCommand } from "../../context/command-run.ts";
import { rangeView } from "../../output/kv-views.ts";
import { CommandError } from "../../terminal/exit-code.ts";
import { aborted, onInterrupt } from "../../terminal/interrupt.ts";
import { integerOption } from "../../text/parse-number.ts";

interface LockFlags {
  readonly ttl: number;
}

export function lockCommand(cli: Cli, program: Command): Command {
  return clientCommand(cli, program, {
    usage: "lock <name> [-- command...]",
    arguments: {
      name: "name of the lock, which is the prefix of its contenders' keys",
      command: "program to run while the lock is held, with its arguments",
    },
    summary: "Acquire a distributed lock",
    details: [
      "Waits for the lock, prints its key and holds it until interrupted. With a command, holds the lock while the command runs",
      "and exits with the command's exit code. The command receives the lock's key and revision in PORTAL_LOCK_KEY and",
      "PORTAL_LOCK_REV (and ETCD_LOCK_*). If the lock is lost, the command is sent SIGTERM, because another process may now hold it.",
    ].join(" "),
    examples: ["portal lock nightly -- ./report.sh", "portal lock nightly --ttl 30"],
    action: lock,
  }).option(
    "--ttl <seconds>",
    "how long the lock stays held if this process dies",
    integerOption("ttl"),
    10,
  );
}

async function lock(run: CommandRun, words: string[], flags: LockFlags): Promise<void> {
  const [name, ...command] = words;
  if (name === undefined) {
    throw new UsageError(
      "lock takes a lock name argument and an optional command to execute",
      "e.g. portal lock nightly -- ./report.sh",
    );
  }
  await run.withClient(async (client) => {
    using interruption = onInterrupt();
    const { signal } = interruption;
    const held = await client.lock(name, { ttlMs: flags.ttl * 1000, signal }).catch((error) => {
      if (signal.aborted) throw new OperationError("interrupted before the lock was acquired");
      throw error;
    });
    try {
      if (command.length > 0) await runHolding(run, held, command, signal);
      else await holdUntil(run, client, held, signal);
    } finally {
      await held.unlock();
    }
  });
}

async function holdUntil(
  run: CommandRun,
  client: Client,
  held: Lock,
  interrupted: AbortSignal,
): Promise<void> {
  const result = await client.getAll(held.key, run.callOptions);
  if (result.kvs.length === 0) throw new OperationError("lock lost on init");
  await run.print(rangeView(result));
  await Promise.race([aborted(interrupted), held.lease.lost]);
  if (!held.held) {
    throw new OperationError(
      "session expired",
      "the servers were unreachable for longer than --ttl, so another process may hold the lock now",
    );
  }
}

/**
 * Runs the command while the lock is held. If the command fails, throws a CommandError with its
 * exit code.
 */
async function runHolding(
  run: CommandRun,
  held: Lock,
  command: readonly string[],
  interrupted: AbortSignal,
): Promise<void> {
  const environment = {
    ...run.cli.io.env,
    PORTAL_LOCK_KEY: held.key,
    PORTAL_LOCK_REV: String(held.revision),
    ETCD_LOCK_KEY: held.key,
    ETCD_LOCK_REV: String(held.header.revision),
  };
  using running = spawnForeground({ command, environment }, { stdio: "inherit" });
  const { child, stop } = running;
  // Only SIGTERM is forwarded. The command is in the same process group, so it receives Ctrl-C
  // directly.
  const onInterrupted = () => {
    if (interrupted.reason === "SIGTERM") stop();
  };
  interrupted.addEventListener("abort", onInterrupted);
  held.signal.addEventListener("abort", stop);
  const ended = await new Promise<number | Error>((resolve) => {
    child.on("error", resolve);
    child.on("exit", (code) => resolve(code ?? 255));
  });
  interrupted.removeEventListener("abort", onInterrupted);
  if (ended instanceof Error) {
    throw new OperationError(`cannot run ${command[0]}: ${ended.message}`);
  }
  if (held.signal.aborted) {
    const message = `the lock was lost, so the command was stopped (exit code ${ended})`;
    throw new OperationError(message, "raise --ttl to tolerate longer outages");
  }
  if (ended !== 0) throw new CommandError(ended, `exit status ${ended}`);
}
