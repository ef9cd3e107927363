// Starts the processes of an instance, or takes up those that run already. Nothing runs that run.json does not name:
// the program begins only when the file is written.

import type { ControlGroup, ControlGroups } from "../../io/control-groups.ts";
import { installation } from "../../io/installation.ts";
import type { CommandOptions, Processes } from "../../io/processes.ts";
import { restartPolicy, type WorkerSpec } from "../model/worker-spec.ts";
import type { ProcessRules } from "../worker/process-set.ts";
import type { ThreadRules } from "../worker/thread-set.ts";
import { ProcessGroup, type ProcessGroupDependencies } from "./process-group.ts";
import type { RunFiles } from "./run-files.ts";
import type { RunRecord } from "./run-record.ts";
import type { InstanceOptions } from "./types.ts";

export interface LaunchDependencies extends ProcessGroupDependencies {
  readonly controlGroups: ControlGroups;
  readonly files: RunFiles;
  /** The command that runs a Node module in threads; module, rules and arguments follow. */
  readonly threadRunner: readonly string[];
}

export interface Launched {
  readonly group: ProcessGroup;
  readonly record: RunRecord;
  /** Lets the program begin. */
  readonly release: () => void;
  readonly controlGroup: ControlGroup | undefined;
}

/** Rejects as `Processes.spawn` does, and when run.json can not be written; then nothing runs. */
export async function launch(
  options: InstanceOptions,
  surroundings: Omit<CommandOptions, "command">,
  counted: { readonly restarts: number; readonly restartsAsked: number },
  dependencies: LaunchDependencies,
): Promise<Launched> {
  const { spec, worker, slot, generation, fencingToken, folder } = options;
  const { processes, clock, files, threadRunner } = dependencies;
  const { restarts, restartsAsked } = counted;
  const held = await processes.spawn({
    ...surroundings,
    command: commandOf(spec, threadRunner),
    outputPath: `${folder}/log`,
    // Where it matters how it ended, also when no agent was there to see it.
    ...(mayEnd(spec) && { statusPath: files.statusPath }),
  });
  try {
    const controlGroup = await limit(options, held.pid, dependencies.controlGroups);
    const record: RunRecord = {
      ...{ worker, slot, generation, fencingToken, whenCutOff: spec.whenCutOff },
      ...{ restarts, restartsAsked },
      ...{ pid: held.pid, startTime: held.startTime, bootId: await processes.bootId() },
      startedAt: clock.wallNow(),
      ...(controlGroup && { cgroup: controlGroup.path }),
    };
    await files.writeRun(record);
    const rules = { founder: held, ended: held.ended, controlGroup, folder, ...stopRules(spec) };
    const group = new ProcessGroup(rules, dependencies);
    return { group, record, release: held.release, controlGroup };
  } catch (error) {
    processes.signalGroup(held.pid, "SIGKILL");
    throw error;
  }
}

/** Processes that an earlier agent has started, which may have ended meanwhile. */
export function takeUp(
  { spec, folder }: InstanceOptions,
  record: RunRecord,
  dependencies: LaunchDependencies,
): ProcessGroup {
  const { cgroup } = record;
  const controlGroup = cgroup === undefined ? undefined : dependencies.controlGroups.open(cgroup);
  const readEnd = async () => (await dependencies.files.readStatus()) ?? {};
  const rules = { founder: record, readEnd, controlGroup, folder, ...stopRules(spec) };
  return new ProcessGroup(rules, dependencies);
}

/** Whether it matters how it ends: there are ends after which it is not started again. */
export function mayEnd(spec: WorkerSpec): boolean {
  return spec.kind === "job" || restartPolicy(spec) !== "always";
}

/** What of a run still lives. */
export async function lookFor(
  { pid, startTime, bootId }: RunRecord,
  processes: Processes,
): Promise<"founder" | "others" | "nobody"> {
  if (bootId !== (await processes.bootId())) return "nobody";
  const found = await processes.startTimeOf(pid);
  if (found === startTime) return "founder";
  // While a group has anybody its founder's pid is not given away: a stranger there means that it is gone.
  return found === undefined && (await processes.isGroupAlive(pid)) ? "others" : "nobody";
}

async function limit(
  { spec, worker, slot }: InstanceOptions,
  pid: number,
  controlGroups: ControlGroups,
): Promise<ControlGroup | undefined> {
  const { memoryBytesMax, cpuMax } = spec.resources;
  if (memoryBytesMax === undefined && cpuMax === undefined) return undefined;
  // The pid: the group of the run before may not be gone yet.
  const name = `portal-${worker}-${slot}-${pid}`;
  const group = await controlGroups.create(name, { memoryBytesMax, cpuMax });
  try {
    await group?.add(pid);
    return group;
  } catch {
    await group?.remove();
    return undefined;
  }
}

function stopRules({ stop }: WorkerSpec) {
  return { stopSignal: stop.signal, stopTimeoutMs: stop.timeoutMs };
}

function commandOf(spec: WorkerSpec, threadRunner: readonly string[]): string[] {
  const { run, kind, restart } = spec;
  if ("shell" in run) return ["/bin/sh", "-c", run.shell];
  const always = kind === "job" ? "on-failure" : "always";
  const policy = restartPolicy(spec) === "always" ? always : restartPolicy(spec);
  if ("command" in run) {
    if (!run.cluster) return run.command;
    const shared: ProcessRules = { ...run.cluster, policy, restart };
    return [
      ...installation.commandOf("worker/run-cluster"),
      JSON.stringify(shared),
      ...run.command,
    ];
  }
  const rules: ThreadRules = { threadCount: run.threadCount, policy, restart };
  return [...threadRunner, run.module, JSON.stringify(rules), ...run.arguments];
}
