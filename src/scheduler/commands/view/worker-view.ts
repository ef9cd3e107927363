// Builds the API view of a worker: its desired and actual instances, its status and its problems.

import { addressProblems, addressStates } from "../../planner/plan/addresses.ts";
import { blockingDependency } from "../../planner/plan/dependencies.ts";
import { exitsOf } from "../../planner/plan/exits.ts";
import { ignoredWorker, type Plan, plan } from "../../planner/plan/plan.ts";
import { currentResults, lastWordsIn } from "../../planner/plan/replica-set.ts";
import { unfinishedSlots } from "../../planner/plan/schedules.ts";
import { numberedSlots } from "../../planner/plan/services.ts";
import { describeSiteOutage } from "../../planner/plan/site-outages.ts";
import type { ClusterState, WorkerState } from "../../planner/state/cluster-state.ts";
import { withShownCutOff } from "../../shared/changes/compat/shown-cut-off.ts";
import { instanceId, releaseSlot } from "../../shared/model/names.ts";
import {
  type DeploymentRecord,
  isCurrent,
  type LastWords,
  orderRecordSchema,
  type WorkerRecord,
} from "../../shared/model/records.ts";
import { parseRecord } from "../../shared/store/record.ts";
import type {
  DeploymentView,
  InstanceView,
  JobView,
  WorkerList,
  WorkerStatus,
  WorkerView,
} from "../api/api.ts";
import { bySlot, exitedInstance, instanceView, waitingInstance } from "./instance-view.ts";
import { runViews } from "./run-view.ts";
import { dueAt, scheduleProblems, scheduleStatus } from "./schedule-view.ts";

/** Maximum number of unplaced instances that are listed. `wanted` still counts all of them. */
const maxWaitingShown = 100;
const maxRunsShown = 20;

/**
 * Returns the worker's view, or undefined if neither the worker nor any of its instances exists.
 */
export function workerView(
  cluster: ClusterState,
  name: string,
  now: number,
): WorkerView | undefined {
  return workerViews(cluster, now, [name])[0];
}

/**
 * Returns the views sorted by name, including deleted workers whose instances are still stopping.
 */
export function workerViews(
  cluster: ClusterState,
  now: number,
  names: Iterable<string> = cluster.workers.keys(),
): WorkerView[] {
  // Plan lazily and at most once, because the plan is only needed to explain unplaced instances.
  let planned: Plan | undefined;
  const getPlan = () => {
    planned ??= plan(cluster, { ms: now, wallMs: now });
    return planned;
  };
  return [...names].sort().flatMap((name) => {
    const worker = cluster.workers.get(name);
    return (worker && viewOf(cluster, worker, now, getPlan)) ?? [];
  });
}

/** Lists all workers, and names those that have no view although their key exists. */
export function workerList(cluster: ClusterState, now: number): WorkerList {
  const workers = workerViews(cluster, now);
  const listed = new Set(workers.map(({ name }) => name));
  const unreadable = [...cluster.workers.values()]
    .filter(({ name, isUnreadable }) => isUnreadable && !listed.has(name))
    .map(({ name }) => name);
  return { workers, ...(unreadable.length > 0 && { unreadable }) };
}

function viewOf(
  cluster: ClusterState,
  worker: WorkerState,
  now: number,
  getPlan: () => Plan,
): WorkerView | undefined {
  const { name, written, slots } = worker;
  const bySlotName = new Map<string, InstanceView>();
  for (const allocation of slots.values())
    bySlotName.set(allocation.slot, instanceView(cluster, allocation));
  if (!written) return deletedView(worker, [...bySlotName.values()].sort(bySlot));
  const record = written.value;
  const { spec, generation, stopped, changedAt, changedBy } = record;
  const deployment = worker.deployment && deploymentView(worker.deployment.value, record);
  const ended = currentResults(worker, record);
  const wanted = stopped ? 0 : Math.max(0, spec.count - ended.size);
  for (const exit of wanted > 0 ? exitsOf(worker, record) : []) {
    if (slots.get(exit.slot)?.state) continue;
    bySlotName.set(exit.slot, exitedInstance(name, exit));
  }
  const instances = [...bySlotName.values()];
  // After a start-first update, a service's instances can be in any slots.
  const isJob = spec.kind === "job" || spec.schedule;
  const maxInstances = Math.min(instances.length + maxWaitingShown, isJob ? Infinity : wanted);
  const wantedSlots = spec.schedule ? unfinishedSlots(worker, spec) : numberedSlots(0, spec.count);
  const stuck = new Set<string>();
  for (const slot of stopped ? [] : wantedSlots) {
    if (instances.length >= maxInstances) break;
    if (bySlotName.has(slot) || ended.has(slot)) continue;
    const { message, isStuck } = waitReason(cluster, name, slot, getPlan);
    const instance = waitingInstance(name, slot, message);
    if (isStuck) stuck.add(instance.id);
    instances.push(instance);
  }
  instances.sort(bySlot);
  const data = cluster.data.get(spec.dataOf ?? name);
  const addresses = addressStates(cluster, name);
  const view = {
    name,
    spec: withShownCutOff(spec),
    generation,
    revision: written.entry.modRevision,
    stopped,
    ...(record.maintenance !== undefined && { isInMaintenance: true }),
    changedAt,
    changedBy,
    wanted: spec.schedule ? instances.length : wanted,
    running: instances.filter(({ pid }) => pid !== undefined).length,
    ready: instances.filter(({ ready }) => ready).length,
    ...outdatedOf(record, instances),
    ...(deployment && { deployment }),
    instances,
    ...(data && { data }),
    ...((spec.expose || addresses.length > 0) && { addresses }),
    ...problemsOf(cluster, worker, record, { instances, stuck, now }),
    ...(spec.schedule && !stopped && spec.count > 0 && { nextRunAt: dueAt(spec.schedule, now) }),
    ...(isJob && {
      runs: runViews(instances, worker.results.values()).slice(0, maxRunsShown),
    }),
  };
  const status = statusOf(cluster, worker, record, view);
  const lastWords =
    lastWordsIn(worker, generation) ?? deployment?.lastWords ?? lastWordsOfRuns(view);
  // Add the notes about a rollback after computing the status, because a completed rollback does
  // not degrade the worker.
  const reverted = Object.keys(spec.secrets).filter((it) => record.revertedSecrets?.includes(it));
  const remedy = spec.processes
    ? `secrets set --app ${name} ${reverted.join(" ")}`
    : `worker set ${name} --secret-file FILE`;
  const warning =
    reverted[0] &&
    `An automatic rollback has restored earlier values of the secrets ${reverted.join(", ")}. To replace or confirm them, run \`portal ${remedy}\`.`;
  return {
    ...view,
    status,
    problems: [...view.problems, ...(warning ? [warning] : []), ...rollBackNote(view)],
    ...(warning && { warning }),
    ...(lastWords && { lastWords }),
  };
}

function outdatedOf(record: WorkerRecord, instances: InstanceView[]): Pick<WorkerView, "outdated"> {
  const generations = new Set(instances.flatMap(({ generation }) => generation ?? []));
  const outdated = [...generations].filter((generation) => !isCurrent(record, generation));
  return outdated.length > 0 ? { outdated } : {};
}

/**
 * Derives the `stopped` state. It is not stored, because planners of earlier releases could not
 * parse it.
 */
function deploymentView(
  deployment: DeploymentRecord,
  { stopped, spec }: WorkerRecord,
): DeploymentView {
  // An app's other processes are updated even while its main worker is stopped.
  const isOff = spec.processes ? deployment.halted === "stopped" : stopped || spec.count === 0;
  const isOver = deployment.state === "rolling" && isOff;
  return isOver ? { ...deployment, state: "stopped" } : deployment;
}

/** Returns the last log lines of a failed instance of the most recently finished run. */
function lastWordsOfRuns({
  name,
  generation,
  runs = [],
}: Omit<WorkerView, "status">): LastWords | undefined {
  const ended = runs.filter((run) => run.endedAt !== undefined && run.generation === generation);
  const failed = ended.find(({ dueAt, lastLines }) => lastLines && dueAt === ended[0]?.dueAt);
  return failed?.lastLines && { instance: instanceId(name, failed.slot), lines: failed.lastLines };
}

function statusOf(
  cluster: ClusterState,
  worker: WorkerState,
  record: WorkerRecord,
  view: Omit<WorkerView, "status">,
): WorkerStatus {
  const { spec, wanted, instances, problems } = view;
  if (worker.isUnreadable) return "degraded";
  const isOff = view.stopped || spec.count === 0;
  const placed = instances.filter(({ phase }) => phase !== "waiting").length;
  if (isOff) return placed > 0 ? "stopping" : "stopped";
  if (spec.schedule) return scheduleStatus(cluster, worker, view);
  if (spec.kind === "job" && wanted === 0) {
    const results = [...currentResults(worker, record).values()];
    return results.every(({ succeeded }) => succeeded) ? "done" : "failed";
  }
  if (spec.kind === "job" && failedResults(worker, record).length > 0) return "degraded";
  const current = instances.filter(({ generation }) => isCurrent(record, generation));
  const isDown = instances.every(({ phase, isDone }) => phase === "failed" || isDone);
  if (isDown && current.some(({ phase }) => phase === "failed")) return "failed";
  const isComplete =
    current.filter(({ ready, isDone }) => ready || (isDone && spec.kind === "service")).length >=
    wanted;
  if (view.addresses?.some(({ state }) => state === "failed")) return "degraded";
  if (instances.some((it) => (it.ready && it.isBlocked) || it.suspicion)) return "degraded";
  if (describeSiteOutage(cluster, worker)) return "degraded";
  if (isComplete && instances.length === wanted && current.length === wanted) {
    return view.ready > 0 ? "running" : "done";
  }
  if (problems.length > 0) return "degraded";
  const isUpdate = placed > Math.min(current.length, wanted);
  return isUpdate ? "updating" : "starting";
}

/**
 * Explains why a slot has no instance. `isStuck` is true if the planner reports an obstacle, and
 * false if the slot only awaits its turn.
 */
function waitReason(
  cluster: ClusterState,
  name: string,
  slot: string,
  getPlan: () => Plan,
): { readonly message: string; readonly isStuck: boolean } {
  if (cluster.agents.size === 0) return { message: "no agent is registered", isStuck: false };
  const { reasons, slotReasons } = getPlan();
  const ofSlots = slotReasons.get(name) ?? [];
  // If several slots wait for the same reason, the planner names only one of them.
  const own = ofSlots.find((reason) => reason.slot === slot) ?? ofSlots[0];
  const text = own?.detail ?? reasons.get(name)?.[0] ?? "waiting for placement";
  return { message: text.replace(/\.$/, ""), isStuck: own !== undefined };
}

/** Lists the worker's problems. Instances with the same message are combined into one entry. */
function problemsOf(
  cluster: ClusterState,
  worker: WorkerState,
  record: WorkerRecord,
  found: { instances: readonly InstanceView[]; stuck: ReadonlySet<string>; now: number },
): Pick<WorkerView, "problems" | "backoffs"> {
  const { generation } = record;
  const { instances, stuck, now } = found;
  const problems = scheduleProblems(cluster, worker, record, now);
  const outage = describeSiteOutage(cluster, worker);
  if (outage) problems.push(outage);
  if (worker.isUnreadable) problems.push(ignoredWorker);
  // Once a job has ended, its status and its runs report the failure.
  const failed = instances.length > 0 ? failedResults(worker, record) : [];
  if (failed.length > 0) problems.push(`${someOf(failed)}: has failed, and will not run again`);
  const unmet = blockingDependency(cluster, worker);
  if (unmet?.hasFailed) problems.push(`Generation ${generation} is blocked: ${unmet.text}`);
  const deployment = worker.deployment?.value;
  if (deployment?.state === "failed" && deployment.generation === generation) {
    problems.push(withReason(`Generation ${generation} failed`, deployment.message));
  }
  problems.push(...addressProblems(cluster, worker));
  const byMessage = new Map<string, InstanceView[]>();
  for (const instance of instances) {
    const { id, message } = instance;
    if (instance.slot === releaseSlot && !instance.isBlocked) continue;
    if (!hasProblem(instance) && !stuck.has(id)) continue;
    const text = message || `is ${instance.phase === "running" ? "not ready" : instance.phase}`;
    byMessage.set(text, [...(byMessage.get(text) ?? []), instance]);
  }
  // A process may still be running, and a stopped worker has no instance that could report this.
  const { problem } = cluster.data.get(record.spec.dataOf ?? worker.name) ?? {};
  if (problem && ![...byMessage.keys()].some((it) => it.includes(problem))) problems.push(problem);
  const backoffs: WorkerView["backoffs"] = [];
  for (const [message, group] of byMessage) {
    const ids = someOf(group.map(({ id }) => id));
    const { backoffCause, restartAt } = group[0] ?? {};
    if (backoffCause !== undefined && restartAt !== undefined) {
      backoffs.push({ index: problems.length, text: `${ids}: ${backoffCause}`, restartAt });
    }
    problems.push(`${ids}: ${message}`);
  }
  const isWaiting = instances.some(({ phase }) => phase === "waiting");
  if (isWaiting && cluster.agents.size === 0) {
    problems.push("No agent is registered: start one with `portal agent`");
  } else if (isWaiting && [...cluster.agents.keys()].every((name) => cluster.drains.has(name))) {
    problems.push(
      "All agents are drained: return one to service with `portal agents drain <name> --off`",
    );
  }
  return { problems, ...(backoffs.length > 0 && { backoffs }) };
}

/** Lists the instances of a job that have failed in its current generation. */
function failedResults(worker: WorkerState, record: WorkerRecord): string[] {
  if (record.spec.schedule) return [];
  return [...currentResults(worker, record).values()]
    .filter(({ succeeded }) => !succeeded)
    .map(({ slot }) => instanceId(worker.name, slot));
}

function rollBackNote({ deployment, generation }: Omit<WorkerView, "status">): string[] {
  if (deployment?.state !== "rolled-back" || deployment.generation !== generation) return [];
  return [withReason("It was rolled back", deployment.message)];
}

function withReason(what: string, why: string): string {
  return why === "" ? what : `${what}: ${why}`;
}

/** Whether the instance's message is included in its worker's `problems`. */
export function hasProblem({ phase, ready, isBlocked }: InstanceView): boolean {
  if (phase === "running") return !ready || isBlocked === true;
  if (phase === "starting") return isBlocked === true;
  return phase === "failed" || phase === "backoff" || phase === "lost";
}

function someOf(ids: readonly string[]): string {
  const [first, second, third, ...others] = ids;
  const named = [first, second, third].filter(Boolean).join(", ");
  return others.length === 0 ? named : `${named} and ${others.length} more`;
}

/** Describes a worker from its orders, because its record is deleted or invalid. */
function deletedView(
  { slots, isUnreadable }: WorkerState,
  instances: readonly InstanceView[],
): WorkerView | undefined {
  const entry = [...slots.values()].find(({ order }) => order)?.order?.entry;
  const order = entry && parseRecord(orderRecordSchema, entry);
  if (!order) return undefined;
  const { spec, generation } = order;
  return {
    name: spec.name,
    spec: withShownCutOff(spec),
    generation,
    revision: 0,
    stopped: !isUnreadable,
    changedAt: 0,
    changedBy: "",
    status: isUnreadable ? "degraded" : "deleting",
    wanted: 0,
    running: instances.filter(({ pid }) => pid !== undefined).length,
    ready: instances.filter(({ ready }) => ready).length,
    instances: [...instances],
    problems: isUnreadable ? [ignoredWorker] : [],
  };
}

/** Builds the API views of jobs and scheduled workers, each with all its stored runs. */
export function jobViews(cluster: ClusterState, now: number): JobView[] {
  return workerViews(cluster, now)
    .filter(({ spec }) => spec.kind === "job" || spec.schedule)
    .map(({ name, status, spec, nextRunAt, instances }) => ({
      name,
      status,
      ...(spec.schedule && { schedule: spec.schedule }),
      ...(nextRunAt !== undefined && { nextRunAt }),
      runs: runViews(instances, cluster.workers.get(name)?.results.values() ?? []),
    }));
}
