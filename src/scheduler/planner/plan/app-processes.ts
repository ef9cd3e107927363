// Keeps the workers APP.NAME in step with the `processes` of their main worker APP.
//
// A generation of the main worker is a release of the app, and its deployment record describes the
// whole app. deployments.ts rolls the main worker out first. Once its release command has succeeded
// and its instances are healthy, this file gives each process the new specification. The deployment
// succeeds when all processes have. If one fails, the main worker is rolled back. That is one more
// release, which the processes follow at once.
//
// Invariant: a process's record gets a release only after that release's command has succeeded, and
// an app's deployment succeeds only when exactly the listed processes exist and have that release.
//
// The planner remembers nothing between plans. Each process's record names the release that it was
// last derived from, and each write is conditional on both records. A planner can therefore die at
// any step, and a second deploy can arrive at any step. A process is derived once for each release,
// so a count that an operator sets afterwards stays.
//
// The client could write all workers itself, but a deploy that is killed halfway would then leave
// the app on two releases. `dependsOn` could order the updates, but it cannot roll several back.

import { instanceId } from "../../shared/model/names.ts";
import { processSpecs, processWorkerName } from "../../shared/model/processes.ts";
import { isCurrent, type LastWords } from "../../shared/model/records.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import type { ClusterState, WorkerState } from "../state/cluster-state.ts";
import { blockingDependency } from "./dependencies.ts";
import { describeExit } from "./exits.ts";
import { placementRequestOf } from "./pending-placements.ts";
import type { PlanBuilder } from "./plan-builder.ts";
import { deleteProcess, removeProcess, writeProcess } from "./process-records.ts";
import {
  currentResults,
  describeAllocation,
  isReady,
  isUnstarted,
  lastWordsIn,
  type ReplicaSet,
} from "./replica-set.ts";
import { desiredCount, failedExits } from "./services.ts";

export interface Failure {
  readonly message: string;
  readonly lastWords?: LastWords | undefined;
}

/** What a release is waiting for in one process. */
interface Wait {
  readonly why: string;
  /** True if no time limit of the process ends the wait, so that the app's deadline must. */
  readonly needsDeadline?: boolean;
}

export interface ProcessProgress {
  readonly waits: readonly Wait[];
  readonly failure?: Failure | undefined;
}

/**
 * Reports how far the processes are with the main worker's current release. With `isReleased`, it
 * also updates those that are behind. Call it after placement.
 */
export function reviewProcesses(
  builder: PlanBuilder,
  main: ReplicaSet,
  isReleased: boolean,
): ProcessProgress {
  const { cluster } = builder;
  const { name: app, processes = {} } = main.record.spec;
  const listed = Object.keys(processes).map((process) => processWorkerName(app, process));
  const behind = listed.filter((name) => !hasRelease(cluster.workers.get(name), main.worker));
  const waits: Wait[] = [];
  let failure: Failure | undefined;
  const note = (name: string, state: Wait | Failure | undefined) => {
    if (state && "why" in state) {
      waits.push(state);
      builder.addReason(app, `Waiting for ${name}: ${state.why.replace(/\.$/, "")}.`);
    } else if (state) {
      failure ??= { ...state, message: `${name} failed: ${state.message}` };
    }
  };
  for (const process of main.processes) {
    const { name } = process.worker;
    if (hasRelease(process.worker, main.worker)) {
      note(name, failureOf(builder, process) ?? waitOf(builder, process));
    } else if (!isReleased) {
      builder.addReason(
        name,
        `It is updated once ${app} runs generation ${main.record.generation}.`,
      );
    }
  }
  if (!isReleased) return { waits, failure };
  for (const spec of behind.length > 0 ? processSpecs(main.record.spec) : []) {
    if (behind.includes(spec.name)) note(spec.name, update(builder, main, spec, behind));
  }
  // A process that a failed release has added must not keep running that release's code.
  const isRollback = main.worker.deployment?.value.takesBack !== undefined;
  for (const process of isRollback || (waits.length === 0 && !failure) ? main.processes : []) {
    if (listed.includes(process.worker.name)) continue;
    removeProcess(builder, main, process);
    note(process.worker.name, { why: "it is being removed" });
  }
  return { waits, failure };
}

/** Whether the worker has been derived from the current release of this main worker. */
function hasRelease(worker: WorkerState | undefined, { record: main }: WorkerState): boolean {
  const derived = worker?.record?.value.derived;
  if (!derived || !main) return false;
  const { appRevision, appGeneration } = derived;
  return appRevision === main.entry.createRevision && appGeneration === main.value.generation;
}

function update(
  builder: PlanBuilder,
  main: ReplicaSet,
  spec: WorkerSpec,
  behind: readonly string[],
): Wait | Failure {
  const worker = builder.cluster.workers.get(spec.name);
  if (worker?.isUnreadable) return { message: "the planner cannot read its record" };
  // The old generation of a dependency would otherwise count as met. See dependencies.ts.
  const dependency = spec.dependsOn.find((name) => behind.includes(name));
  if (dependency) return { why: `it depends on ${dependency}`, needsDeadline: true };
  // Once a deleted worker has left nothing behind, its generation numbers can be used again.
  if (worker && (!worker.record || isOrphan(builder.cluster, worker))) {
    return { why: "a deleted worker of that name is still stopping", needsDeadline: true };
  }
  const process = main.processes.find((one) => one.worker === worker);
  // A failure from before this release does not count against it, so the process tries again.
  const again = process !== undefined && failureOf(builder, process) !== undefined;
  const excess = writeProcess(builder, main, spec, again);
  return excess ? { message: `it is too large: ${excess}` } : { why: "it is being updated" };
}

function failureOf(builder: PlanBuilder, process: ReplicaSet): Failure | undefined {
  const { worker, record, spec } = process;
  if (desiredCount(process) === 0 || spec.schedule) return undefined;
  const unmet = blockingDependency(builder.cluster, worker);
  if (unmet?.hasFailed) return { message: unmet.text };
  if (spec.kind === "job") {
    const failed = [...currentResults(worker, record).values()].find((one) => !one.succeeded);
    const instance = instanceId(worker.name, failed?.slot ?? "");
    const lastWords = failed?.lastLines && { instance, lines: failed.lastLines };
    return (
      failed && { message: `${instance} on agent ${failed.agent}: ${failed.message}`, lastWords }
    );
  }
  const deployment = worker.deployment?.value;
  if (deployment?.generation === record.generation && deployment.state === "failed") {
    return { message: deployment.message, lastWords: deployment.lastWords };
  }
  const [exit] = failedExits(process);
  const lastWords = exit && lastWordsIn(worker, record.generation);
  return exit && { message: describeExit(worker.name, exit), lastWords };
}

function waitOf(builder: PlanBuilder, process: ReplicaSet): Wait | undefined {
  const { worker, record, spec, fresh } = process;
  if (desiredCount(process) === 0) return undefined;
  if (spec.schedule) return waitOfSchedule(builder, process);
  const unready = fresh.find((allocation) => !isReady(allocation));
  const why = builder.reasons.get(worker.name)?.[0] ?? (unready && describeAllocation(unready));
  if (spec.kind === "job") {
    if (currentResults(worker, record).size >= spec.count) return undefined;
    const isRunning = fresh.some(({ state }) => state && !state.isBlocked);
    return { why: why ?? "it has not finished", needsDeadline: !isRunning };
  }
  const deployment = worker.deployment?.value;
  if (deployment?.generation === record.generation && deployment.state !== "rolling") {
    return undefined;
  }
  return { why: why ?? `its new instances must stay ready for ${spec.update.healthyMs / 1000} s` };
}

/** A schedule has the release once no run can begin with older code. A run in progress may finish. */
function waitOfSchedule(builder: PlanBuilder, process: ReplicaSet): Wait | undefined {
  const { machines } = builder;
  // Without this check, the mistake would show only when the next run is due.
  const request = { ...placementRequestOf(process), worker: "", apartFrom: [] };
  if (![...machines.all].some((machine) => machines.isEligible(machine, request))) {
    return { why: `it cannot be placed: ${machines.explainNoFit(request)}`, needsDeadline: true };
  }
  const starting = [...process.worker.slots.values()].find(
    ({ order, state }) =>
      order &&
      !isCurrent(process.record, order.value.generation) &&
      (!state || isUnstarted(state) || state.phase === "backoff"),
  );
  return starting && { why: `its run ${starting.slot} is starting the previous code` };
}

/**
 * Whether a process that has just been started must wait for its app's deployment. It would
 * otherwise start old code, perhaps beside the migration that an operator has stopped it for.
 */
export function waitsForApp(builder: PlanBuilder, { worker, spec }: ReplicaSet): boolean {
  const main = builder.cluster.workers.get(spec.partOf ?? "");
  if (!main?.record || hasRelease(worker, main) || worker.slots.size > 0) return false;
  const isChangedSince = (worker.record?.entry.modRevision ?? 0) > main.record.entry.modRevision;
  return isChangedSince && main.deployment?.value.state === "rolling";
}

/** Deletes the worker if it is a process of a deleted app, and returns whether it is. */
export function deleteOrphan(builder: PlanBuilder, worker: WorkerState): boolean {
  if (!isOrphan(builder.cluster, worker)) return false;
  deleteProcess(builder, worker, "its app was deleted");
  return true;
}

/** An app that is created under the same name does not inherit the processes of its predecessor. */
function isOrphan(cluster: ClusterState, { record }: WorkerState): boolean {
  const app = record?.value.spec.partOf;
  if (!record || app === undefined) return false;
  const main = cluster.workers.get(app);
  if (!main?.record) return !main?.isUnreadable;
  return main.record.entry.createRevision > record.entry.modRevision;
}

/**
 * Whether any of the app's other processes is meant to run. A release then goes ahead even if the
 * main worker is stopped, because those processes would otherwise keep old code and secrets.
 */
export function hasActiveProcess({ cluster }: PlanBuilder, main: ReplicaSet): boolean {
  const { name: app, processes = {} } = main.record.spec;
  // A process that does not exist yet follows the main worker.
  const listed = Object.keys(processes).map(
    (process) => cluster.workers.get(processWorkerName(app, process))?.record?.value ?? main.record,
  );
  return [...listed, ...main.processes.map(({ record }) => record)].some(({ stopped }) => !stopped);
}
