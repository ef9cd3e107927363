// The agent's side of the primary process (worker/run-cluster.ts), which is the parent of a
// worker's program if the worker has `run.cluster` or `ipc`.

import { installation } from "../../../io/installation.ts";
import type { CommandOptions } from "../../../io/process/processes.ts";
import { cutOffPolicy } from "../../shared/model/cut-off-policy.ts";
import { portNames } from "../../shared/model/ports.ts";
import { restartRulesOf } from "../../shared/model/restart-policy.ts";
import { isSoleWriter } from "../../shared/model/sole-writer.ts";
import { restartPolicy, type WorkerSpec } from "../../shared/model/worker-spec.ts";
import type { ProcessRules } from "../../shared/protocols/worker-messages.ts";

type Command = Pick<CommandOptions, "command" | "environment">;

export function hasPrimary(spec: WorkerSpec): boolean {
  return clusterOf(spec) !== undefined || (spec.ipc === true && !("module" in spec.run));
}

/** Returns the command that runs `program` under a primary process. */
export function underPrimary(spec: WorkerSpec, program: Command): Command {
  // The program's options, such as --inspect and --require, must not apply to the primary.
  const { NODE_OPTIONS: options, ...environment } = program.environment;
  const primary = installation.commandOf("worker/run-cluster");
  return {
    command: [...primary, JSON.stringify(processRulesOf(spec)), ...program.command],
    environment: { ...environment, ...(options !== undefined && { PORTAL_NODE_OPTIONS: options }) },
  };
}

export function processRulesOf(spec: WorkerSpec): ProcessRules {
  const { stop, checks } = spec;
  return {
    processes: 1,
    ...clusterOf(spec),
    policy: childPolicy(spec),
    restart: restartRulesOf(spec),
    stop,
    waitsForReady: [checks.start, checks.ready].some((check) => check && "message" in check.probe),
    startTimeoutMs: checks.startTimeoutMs,
  };
}

/** Returns the restart policy for the processes or threads within an instance. */
export function childPolicy(spec: WorkerSpec): ProcessRules["policy"] {
  const policy = restartPolicy(spec);
  return policy === "always" && spec.kind === "job" ? "on-failure" : policy;
}

/**
 * Summarizes the settings that are fixed when the primary starts. A cluster can be reloaded with
 * any generation that has the same key. Returns undefined if the worker cannot be reloaded.
 */
export function reloadKeyOf(spec: WorkerSpec): string | undefined {
  const policy = restartPolicy(spec);
  if (!clusterOf(spec) || spec.kind !== "service" || policy === "never") return undefined;
  // A reload would run a second process on the kept data. A stable address bridges the gap instead.
  if (isSoleWriter(spec) && clusterOf(spec)?.processes === 1) return undefined;
  const { user, stdin, resources, logs, directory, artifact } = spec;
  const limits = [resources.cpuMax, resources.memoryBytesMax];
  // A release may be removed once the next one starts, while the old processes would still use it.
  const code = artifact?.sha256 ?? directory === undefined;
  const files = [stdin, logs.stderrApart, code];
  return JSON.stringify([user, cutOffPolicy(spec), policy, limits, files, portNames(spec)]);
}

/** Whether the run can be reloaded with `spec`. */
export function hasKeyOf(
  run: { readonly reloadKey?: string | undefined } | undefined,
  spec: WorkerSpec,
): boolean {
  return run?.reloadKey !== undefined && run.reloadKey === reloadKeyOf(spec);
}

function clusterOf({ run }: WorkerSpec) {
  return "command" in run ? run.cluster : undefined;
}
