// Decides whether a change to a worker has reached its final outcome, and what that outcome is.
//
// A worker's status cannot answer this. A job is "running" before it fails, a service is "running"
// while its update can still be rolled back, and after a later change the status describes that
// change instead.

import { untriedAddress } from "../../planner/plan/addresses.ts";
import { blockingDependency } from "../../planner/plan/dependencies.ts";
import { exitsOf } from "../../planner/plan/exits.ts";
import { currentResults, isReady } from "../../planner/plan/replica-set.ts";
import type { Allocation, ClusterState, WorkerState } from "../../planner/state/cluster-state.ts";
import type { Changed } from "../../shared/changes/worker-changes.ts";
import { hasProcesses, isApp, processWorkerName } from "../../shared/model/processes.ts";
import { isCurrent, type WorkerRecord } from "../../shared/model/records.ts";

/** A change, or the deletion of the worker whose last record was `deleted`. */
export type AwaitedChange = Changed | { readonly deleted: WorkerRecord };

export type ChangeOutcome =
  | { readonly state: "pending" | "succeeded" | "failed" }
  | { readonly state: "rolled-back" | "superseded" | "blocked"; readonly reason: string };

const pending = { state: "pending" } as const;
const succeeded = { state: "succeeded" } as const;
const failed = { state: "failed" } as const;

/**
 * `cluster` must include the change. `nowMs` must come from the clock that `cluster` uses.
 */
export function outcomeOf(
  cluster: ClusterState,
  change: AwaitedChange,
  nowMs: number,
): ChangeOutcome {
  if ("deleted" in change) return deletionOutcome(cluster, change.deleted);
  const worker = cluster.workers.get(change.record.spec.name);
  const written = worker?.written;
  if (!worker || !written || written.entry.createRevision > change.revision) {
    return { state: "superseded", reason: "the worker was deleted" };
  }
  const record = written.value;
  const release = releaseOutcome(worker, record, change);
  if (!release && isOff(change.record) && isOff(record))
    return placedIn(worker).length > 0 ? pending : succeeded;
  const replaced = replacedOutcome(worker, record, change);
  if (replaced) return replaced;
  const unmet = blockingDependency(cluster, worker);
  if (unmet?.hasFailed) return { state: "blocked", reason: unmet.text };
  if (release) return release;
  if (record.spec.schedule) return unmet ? pending : succeeded;
  if (record.spec.kind === "job") return jobOutcome(worker, record);
  return serviceOutcome(cluster, worker, record, change.revision, nowMs);
}

/**
 * Returns the outcome of an app's release until that has succeeded, if the main worker is a job or
 * has no instances. `serviceOutcome` covers the other apps.
 */
function releaseOutcome(worker: WorkerState, record: WorkerRecord, change: Changed) {
  const { spec, generation } = change.record;
  const isAwaited = isOff(record) ? hasProcesses(spec) : isApp(spec) && spec.kind === "job";
  if (!isAwaited || change.previous?.generation === generation) return undefined;
  const deployment = worker.deployment?.value;
  if (deployment?.generation !== generation) return pending;
  if (deployment.state === "failed") return failed;
  return deployment.state === "rolling" && deployment.halted !== "stopped" ? pending : undefined;
}

/** A worker that is created again under the same name continues with higher generations. */
function deletionOutcome(cluster: ClusterState, { spec, generation }: WorkerRecord): ChangeOutcome {
  const worker = cluster.workers.get(spec.name);
  const isLeft = ({ order }: Allocation) => (order?.value.generation ?? 0) <= generation;
  if (worker && placedIn(worker).some(isLeft)) return pending;
  const processes = Object.keys(worker?.written ? {} : (spec.processes ?? {}));
  const left = processes.flatMap(
    (one) => cluster.workers.get(processWorkerName(spec.name, one)) ?? [],
  );
  return left.some((one) => one.record?.value.spec.partOf || (!one.record && one.slots.size > 0))
    ? pending
    : succeeded;
}

/**
 * Returns the outcome if a later change has overridden this one. Scaling does not override an
 * update.
 */
function replacedOutcome(
  worker: WorkerState,
  record: WorkerRecord,
  { record: wanted, previous }: Changed,
): ChangeOutcome | undefined {
  const superseded = (what: string): ChangeOutcome => ({
    state: "superseded",
    reason: `${record.changedBy} ${what}`,
  });
  if (record.generation !== wanted.generation) {
    const deployment = worker.deployment?.value;
    if (deployment?.takesBack === wanted.generation) {
      return { state: "rolled-back", reason: deployment.message };
    }
    return superseded(`changed the worker to generation ${record.generation}`);
  }
  if (record.stopped !== wanted.stopped) {
    return superseded(`${record.stopped ? "stopped" : "started"} the worker`);
  }
  const isScaling =
    previous?.generation === wanted.generation && previous.spec.count !== wanted.spec.count;
  if (isScaling ? record.spec.count !== wanted.spec.count : isOff(record) !== isOff(wanted)) {
    return superseded(`scaled the worker to ${record.spec.count}`);
  }
  return undefined;
}

function jobOutcome(worker: WorkerState, record: WorkerRecord): ChangeOutcome {
  const results = [...currentResults(worker, record).values()];
  if (results.length < record.spec.count || placedIn(worker).length > 0) return pending;
  return results.every((result) => result.succeeded) ? succeeded : failed;
}

/**
 * A service has succeeded when its deployment has, and each instance has been ready for
 * `update.healthyMs` or has finished cleanly. The second condition covers `start` and `scale`,
 * which begin no deployment. The agents must also have reported on the stable address, because the
 * caller may connect to it next.
 */
function serviceOutcome(
  cluster: ClusterState,
  worker: WorkerState,
  record: WorkerRecord,
  revision: number,
  nowMs: number,
): ChangeOutcome {
  const { count, update } = record.spec;
  const exits = exitsOf(worker, record);
  const exited = new Set(exits.map(({ slot }) => slot));
  const others = placedIn(worker).filter(({ slot }) => !exited.has(slot));
  const total = exits.length + others.length;
  const isHealthy = (allocation: Allocation) =>
    isReady(allocation) &&
    untriedAddress(cluster, record, allocation) === undefined &&
    isCurrent(record, allocation.order?.value.generation) &&
    (allocation.readySeenMs ?? nowMs) + update.healthyMs <= nowMs;
  const { deployment } = worker;
  const state = deployment?.value.generation === record.generation && deployment.value.state;
  const isDeployed = state === "succeeded" || state === "rolled-back";
  const hasFailedExit = exits.some((exit) => !exit.succeeded);
  if (isDeployed && total === count && !hasFailedExit && others.every(isHealthy)) return succeeded;
  // A failure from before the change does not count, because the change may be its remedy.
  if (state === "failed" && (deployment?.entry.modRevision ?? 0) > revision) return failed;
  // While a deployment is rolling, the planner decides between a failure and a rollback.
  if (!isDeployed && state !== "failed") return pending;
  // Scaling down may be about to remove the slot that failed.
  if (hasFailedExit && total <= count) return failed;
  const wasGivenUp = [...worker.setbacks].some(
    ([slot, { value, entry }]) =>
      !value.final &&
      value.generation === record.generation &&
      entry.modRevision > revision &&
      !worker.slots.has(slot),
  );
  return wasGivenUp && total < count ? failed : pending;
}

function isOff({ stopped, spec }: WorkerRecord): boolean {
  return stopped || spec.count === 0;
}

/** Lists the slots that may still have a process. */
function placedIn(worker: WorkerState): Allocation[] {
  return [...worker.slots.values()].filter(({ claim, order }) => claim ?? order);
}
