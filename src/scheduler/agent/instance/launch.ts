// Starts the processes of an instance. The program is held back until run.json names it, so no
// program ever runs without a record.

import { errorText } from "../../../base/error-text.ts";
import type { DiskReserve } from "../../../io/disk/disk-reserve.ts";
import { platform } from "../../../io/platform/platform.ts";
import type { ControlGroup, ControlGroups } from "../../../io/process/control-groups.ts";
import type { CommandOptions, HeldProcess, Processes } from "../../../io/process/processes.ts";
import { isAppUser } from "../../../io/process/run-as.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { cutOffPolicy } from "../../shared/model/cut-off-policy.ts";
import { buildSlot } from "../../shared/model/names.ts";
import { expandPorts, type Ports, portVariables } from "../../shared/model/ports.ts";
import { restartRulesOf } from "../../shared/model/restart-policy.ts";
import { restartPolicy, type WorkerSpec } from "../../shared/model/worker-spec.ts";
import type { ThreadRules } from "../../shared/protocols/worker-messages.ts";
import type { InstanceLogs } from "./instance-logs.ts";
import { childPolicy, hasPrimary, reloadKeyOf, underPrimary } from "./primary.ts";
import { controlGroupName, ProcessTree } from "./process-tree.ts";
import type { RunFiles } from "./run-files.ts";
import type { RunRecord } from "./run-record.ts";
import type { InstanceOptions } from "./types.ts";

export interface LaunchDependencies {
  readonly processes: Processes;
  readonly clock: Clock;
  readonly controlGroups: ControlGroups;
  readonly files: RunFiles;
  readonly reserve?: DiskReserve;
  /** Command that runs a Node module in threads. The module, rules and arguments are appended. */
  readonly threadRunner: readonly string[];
}

export interface Launched {
  readonly record: RunRecord;
  readonly held: HeldProcess;
  /**
   * A message for the user if the process runs outside the control group that was created for it.
   */
  readonly warning: string | undefined;
}

/**
 * Spawns a held process and writes run.json. If either step fails, it rejects and leaves nothing
 * running.
 */
export async function launch(
  options: InstanceOptions,
  context: Omit<CommandOptions, "command">,
  facts: Pick<RunRecord, "restarts" | "restartsAsked" | "ports">,
  dependencies: LaunchDependencies & { readonly logs: InstanceLogs },
): Promise<Launched> {
  const { spec, worker, slot, generation, fencingToken } = options;
  const { processes, clock, files, threadRunner, reserve } = dependencies;
  const { restarts, restartsAsked, ports } = facts;
  const { logPositions, ...outputs } = await dependencies.logs.prepare();
  const program = { ...context, command: commandOf(spec, threadRunner, ports) };
  const reloadKey = reloadKeyOf(spec);
  const spawned = {
    ...program,
    ...(hasPrimary(spec) && underPrimary(spec, program)),
    ...outputs,
    ...options.attachment,
    keepsInputOpen: spec.stdin === "open",
    // Save the exit status if it decides about a restart, because the process may exit while no
    // agent is running.
    ...(hasFinalExits(spec) && { statusPath: files.statusPath }),
  };
  // Some file systems need space even for an empty log file.
  const held = await (reserve?.retry(() => processes.spawn(spawned)) ?? processes.spawn(spawned));
  try {
    await processes.setOomRole?.(held.pid, slot === buildSlot ? "build" : "app");
    const { controlGroup, warning } = await joinControlGroup(
      options,
      held.pid,
      dependencies.controlGroups,
    );
    const record: RunRecord = {
      worker,
      slot,
      generation,
      fencingToken,
      whenCutOff: cutOffPolicy(spec),
      restarts,
      restartsAsked,
      pid: held.pid,
      startTime: held.startTime,
      bootId: await processes.bootId(),
      startedAt: clock.wallNow(),
      ...(controlGroup && { cgroup: controlGroup.path }),
      mark: held.mark,
      isWrapper: held.isWrapper,
      ...(hasPrimary(spec) && { hasPrimary: true }),
      ...(isAppUser(spec.user) && { isIsolated: true }),
      ...(spec.user && { user: spec.user }),
      ...(reloadKey && { reloadKey }),
      stop: spec.stop,
      logPositions,
      ...(ports && { ports }),
    };
    await files.writeRun(record);
    return { record, held, warning };
  } catch (error) {
    processes.signalGroup(held.pid, "SIGKILL");
    throw error;
  }
}

/** Whether some exits are final, meaning that the instance is not restarted after them. */
export function hasFinalExits(spec: WorkerSpec): boolean {
  return spec.kind === "job" || restartPolicy(spec) !== "always";
}

/**
 * Moves the process into a control group with the worker's limits. A failure does not prevent the
 * start, because the agent can still enforce the memory limit by polling.
 */
async function joinControlGroup(
  { spec, worker, slot }: InstanceOptions,
  pid: number,
  controlGroups: ControlGroups,
): Promise<{ readonly controlGroup?: ControlGroup | undefined; readonly warning?: string }> {
  const { memoryBytesMax, cpuMax } = spec.resources;
  const name = controlGroupName({ worker, slot, pid });
  const group = await controlGroups.create(name, { memoryBytesMax, cpuMax });
  try {
    await group?.add(pid);
    return { controlGroup: group };
  } catch (error) {
    await group?.remove();
    const failure = `cannot move the process into its control group (${errorText(error)})`;
    return { warning: `${failure}, so the kernel does not enforce its CPU and memory limits` };
  }
}

/**
 * Gives an adopted run the control group that a new one would get, and returns its record. The run
 * may have been moved out of its group, as in an upgrade from version 0.3.0. Never rejects.
 */
export async function rejoin(
  options: InstanceOptions,
  record: RunRecord,
  dependencies: LaunchDependencies,
): Promise<RunRecord> {
  const { controlGroup } = await joinControlGroup(options, record.pid, dependencies.controlGroups);
  if (!controlGroup || controlGroup.path === record.cgroup) return record;
  const tree = new ProcessTree({ record, folder: options.folder }, dependencies);
  const rows = await tree.find().catch(() => []);
  await Promise.allSettled(rows.map(({ pid }) => controlGroup.add(pid)));
  const moved = { ...record, cgroup: controlGroup.path };
  await dependencies.files.writeRun(moved).catch(() => undefined);
  return moved;
}

export function commandOf(
  spec: WorkerSpec,
  threadRunner: readonly string[],
  ports: Ports = {},
): string[] {
  const { run } = spec;
  if ("shell" in run) return platform.shellCommand(run.shell);
  // A shell expands the variables itself.
  const expand = (word: string) => expandPorts(word, portVariables(ports));
  if ("command" in run) return run.command.map(expand);
  const restart = restartRulesOf(spec);
  const rules: ThreadRules = { threadCount: run.threadCount, policy: childPolicy(spec), restart };
  return [...threadRunner, run.module, JSON.stringify(rules), ...run.arguments].map(expand);
}
