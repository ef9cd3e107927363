// Implements `portal worker exec`, which runs a command with a worker's environment, secrets,
// directory and user. The command runs locally if it can, and otherwise on an agent, as that of
// `portal run` does.

import { once } from "node:events";
import { constants } from "node:os";
import { OperationError, UsageError } from "../../base/operation-error.ts";
import { StatusError } from "../../base/status.ts";
import { platform } from "../../io/platform/platform.ts";
import { spawnForeground } from "../../io/process/foreground.ts";
import { commandAs, findUser } from "../../io/process/run-as.ts";
import { requireDirectory, requireProgram } from "../../io/process/spawn-checks.ts";
import {
  EnvironmentError,
  resolveVariables,
} from "../../scheduler/agent/assignment/environment.ts";
import { IsolationError } from "../../scheduler/agent/assignment/require-isolation.ts";
import { inherit } from "../../scheduler/agent/instance/create-instances.ts";
import { findWorker, noSuchWorker } from "../../scheduler/shared/changes/find-worker.ts";
import type { WorkerRecord } from "../../scheduler/shared/model/records.ts";
import type { WorkerSpec } from "../../scheduler/shared/model/worker-spec.ts";
import type { Store } from "../../scheduler/shared/store/store.ts";
import type { CommandRun } from "../context/command-run.ts";
import { CommandError } from "../terminal/exit-code.ts";
import { attachConsole, isTerminal } from "./attach-console.ts";
import { withAuthor } from "./scheduler-run.ts";

export interface ExecFlags {
  readonly remote?: boolean;
  readonly shell?: boolean;
  readonly waitTimeout?: number;
}

export async function exec(
  run: CommandRun,
  [target, ...words]: string[],
  flags: ExecFlags,
): Promise<void> {
  const [, name, slot = "0"] = /^([^/]+)(?:\/(\d+))?$/.exec(target ?? "") ?? [];
  const { env, stdin } = run.cli.io;
  if (name === undefined || (words.length === 0 && !stdin.isTTY)) {
    throw new UsageError("exec needs a worker and a command", "portal worker exec demo -- env");
  }
  const line = flags.shell && words.length > 0 ? words.join(" ") : undefined;
  const exitCode = await withAuthor(run, async (author) => {
    const found = await findWorker(author.store, name);
    if (!found) throw noSuchWorker(name);
    const { spec, generation } = found.record;
    // Only agents unpack code. Nor may an app's token choose variables such as PATH for this user.
    const isRemote = flags.remote || spec.artifact || spec.isolated || author.isRemote;
    const variables = isRemote ? undefined : await localVariables(found.record, author.store);
    if (!variables) {
      const hasDefaultLimit = flags.remote && !isTerminal(run.cli.io);
      const timeoutMs = flags.waitTimeout ?? (hasDefaultLimit ? 600_000 : undefined);
      const command = line === undefined ? words : ["/bin/sh", "-c", line];
      return attachConsole(run.cli, author, { worker: name, slot, command, timeoutMs });
    }
    const requested = line === undefined ? words : platform.shellCommand(line);
    const command = words.length > 0 ? requested : [platform.interactiveShell(env)];
    const own = { PORTAL_WORKER: name, PORTAL_SLOT: slot, PORTAL_GENERATION: String(generation) };
    const endpoints = { PORTAL_ENDPOINTS: run.globals.endpoints.join(",") };
    return runLocally(run, spec, command, { ...variables, ...own, ...endpoints });
  });
  if (exitCode !== 0) throw new CommandError(exitCode, "");
}

/** Resolves to undefined if only an isolated process may have them, which a local one never is. */
function localVariables({ spec, generation }: WorkerRecord, store: Store) {
  return resolveVariables({ spec: { ...spec, user: undefined }, generation }, store).catch(
    (error) => {
      if (error instanceof IsolationError) return undefined;
      throw error instanceof EnvironmentError
        ? new OperationError(`cannot run the command: ${error.problem}`)
        : error;
    },
  );
}

async function runLocally(
  run: CommandRun,
  spec: WorkerSpec,
  command: readonly string[],
  variables: Readonly<Record<string, string>>,
): Promise<number> {
  const { user, directory } = spec;
  try {
    const runsAs = user === undefined ? {} : await findUser(user);
    const environment = { ...inherit(run.cli.io.env, runsAs.uid !== undefined), ...variables };
    if (directory !== undefined) requireDirectory(directory);
    requireProgram({ command, environment, directory });
    const { command: whole, env, ...asUser } = commandAs(runsAs, command, environment);
    using running = spawnForeground(
      { command: whole, environment: env, directory },
      { stdio: "inherit", ...asUser },
    );
    const { child, stop } = running;
    // The terminal sends Ctrl-C to the child directly, and a child such as a shell may survive it.
    // Ignore SIGINT here, and forward only SIGTERM.
    const forwardSignal = (signal: NodeJS.Signals) => signal === "SIGTERM" && stop();
    process.on("SIGINT", forwardSignal).on("SIGTERM", forwardSignal);
    const [code, signal] = await once(child, "exit").finally(() =>
      process.off("SIGINT", forwardSignal).off("SIGTERM", forwardSignal),
    );
    return code ?? exitCodeOf(signal);
  } catch (error) {
    const { message } = error as Error;
    const hint = "the command runs on this machine; pass --remote to run it on an agent";
    throw new CommandError(
      127,
      error instanceof StatusError ? message : `Cannot start: ${message}`,
      hint,
    );
  }
}

/** Returns the exit code that a shell reports for a process killed by `signal`. */
function exitCodeOf(signal: string): number {
  return 128 + (constants.signals[signal as NodeJS.Signals] ?? 0);
}
