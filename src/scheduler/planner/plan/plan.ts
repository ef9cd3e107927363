// Computes the actions that move the cluster towards its desired state. A plan is a pure function
// of the cluster state and the time. It is safe to commit a plan partially or twice, and then plan
// again.

import { keys } from "../../shared/model/keys.ts";
import { instanceId } from "../../shared/model/names.ts";
import { isApp } from "../../shared/model/processes.ts";
import type { Allocation, ClusterState, WorkerState } from "../state/cluster-state.ts";
import { untriedAddress } from "./addresses.ts";
import { deleteOrphan, hasActiveProcess, waitsForApp } from "./app-processes.ts";
import { alertBackupProblems } from "./backup-alerts.ts";
import { alertMissingData, pinData } from "./data-pins.ts";
import { waitsForDependency } from "./dependencies.ts";
import { reviewDeployment } from "./deployments.ts";
import { exitsOf } from "./exits.ts";
import { alertFailingInstances, suspicionOf } from "./failing-instances.ts";
import { alertFailedResults, planJob } from "./jobs.ts";
import { pruneAccessRecords } from "./lost-agents.ts";
import { type PendingPlacements, placePending } from "./pending-placements.ts";
import { type Action, type Now, PlanBuilder, type SlotReason } from "./plan-builder.ts";
import { markProvenOrders } from "./proven-orders.ts";
import { planReleaseCommand } from "./release-command.ts";
import {
  collectInstances,
  describeAllocation,
  isResponsive,
  type ReplicaSet,
  replicaSetOf,
} from "./replica-set.ts";
import { resolveAlerts } from "./resolved-alerts.ts";
import { planSchedule } from "./schedules.ts";
import { planService, replaceStale } from "./services.ts";
import { replicaSetToPlan } from "./serving.ts";
import { describeSiteOutage, reviewSiteOutage } from "./site-outages.ts";

export type { Action, Now } from "./plan-builder.ts";

export interface Plan {
  readonly actions: readonly Action[];
  /** Sentences that explain why each worker is not in its desired state, most important first. */
  readonly reasons: ReadonlyMap<string, readonly string[]>;
  /** The reasons that concern a single slot, by worker. */
  readonly slotReasons: ReadonlyMap<string, readonly SlotReason[]>;
  /** When to plan again even if nothing changes, on the clock of `Now.ms`. Infinity means never. */
  readonly replanAtMs: number;
  /**
   * Keys that must be read and passed to `ClusterState.cacheRevisions` before planning can finish.
   */
  readonly needs: readonly string[];
  /** Whether a decision depends on `Now.anonymousSinceMs`. */
  readonly needsAuthStatus: boolean;
}

export const ignoredWorker =
  "The planner ignores this worker, because its specification is too large, names another worker, or is from a newer version of Portal";

export function plan(cluster: ClusterState, now: Now): Plan {
  const builder = new PlanBuilder(cluster, now);
  const placements: PendingPlacements[] = [];
  const services: { replicaSet: ReplicaSet; planned: ReplicaSet }[] = [];
  const jobApps: ReplicaSet[] = [];
  for (const replicaSet of collectReplicaSets(builder)) {
    if (pinData(builder, replicaSet)) continue;
    replicaSet.isWaiting =
      waitsForDependency(builder, replicaSet.worker) || waitsForApp(builder, replicaSet);
    planReleaseCommand(builder, replicaSet);
    const planned = isService(replicaSet) ? replicaSetToPlan(builder, replicaSet) : replicaSet;
    if (!planned) continue;
    placements.push(planWorker(builder, planned));
    if (isService(replicaSet)) services.push({ replicaSet, planned });
    else if (isApp(replicaSet.record.spec) || replicaSet.processes[0]) jobApps.push(replicaSet);
  }
  // Updates take their turn by priority, or a preempted instance would get its capacity back.
  const updates = services
    .map(({ planned }) => planned)
    .sort((a, b) => b.spec.priority - a.spec.priority);
  const updateAbove = (priority: number) => {
    for (; updates[0] && updates[0].spec.priority > priority; updates.shift())
      replaceStale(builder, updates[0]);
  };
  placePending(builder, placements, updateAbove);
  updateAbove(Number.NEGATIVE_INFINITY);
  for (const { replicaSet } of services) reviewDeployment(builder, replicaSet);
  // A job has no rollout of its own, so its deployment is that of a service without instances.
  for (const main of jobApps) {
    reviewDeployment(builder, { ...main, spec: { ...main.spec, count: 0 }, fresh: [], stale: [] });
  }
  for (const { replicaSet } of services) markProvenOrders(builder, replicaSet);
  for (const worker of cluster.workers.values()) reviewSiteOutage(builder, worker);
  for (const { replicaSet } of services) alertFailingInstances(builder, replicaSet.worker);
  pruneAccessRecords(builder);
  alertBackupProblems(builder);
  alertMissingData(builder);
  resolveAlerts(builder);
  const { actions, reasons, slotReasons, replanAtMs, needs, needsAuthStatus } = builder;
  return { actions, reasons, slotReasons, replanAtMs, needs: [...needs], needsAuthStatus };
}

/** Returns the workers to plan, with each app linked to its processes. Cleans up deleted workers. */
function collectReplicaSets(builder: PlanBuilder): Iterable<ReplicaSet> {
  // Register the reservations of all workers before placing anything.
  const collected = [...builder.cluster.workers.values()].map((worker) => ({
    worker,
    living: collectInstances(builder, worker),
  }));
  const replicaSets = new Map<string, ReplicaSet>();
  for (const { worker, living } of collected) {
    const record = worker.record?.value;
    if (worker.isUnreadable) {
      builder.addReason(worker.name, `${ignoredWorker}.`);
    } else if (record === undefined) {
      cleanUpDeletedWorker(builder, worker, living);
    } else if (!deleteOrphan(builder, worker)) {
      replicaSets.set(worker.name, replicaSetOf(builder, worker, record, living));
    }
  }
  for (const one of replicaSets.values())
    replicaSets.get(one.spec.partOf ?? "")?.processes.push(one);
  for (const one of replicaSets.values()) one.isOff &&= !hasActiveProcess(builder, one);
  return replicaSets.values();
}

function isService({ spec }: ReplicaSet): boolean {
  return spec.kind === "service" && spec.schedule === undefined;
}

function planWorker(builder: PlanBuilder, replicaSet: ReplicaSet): PendingPlacements {
  const { schedule, kind } = replicaSet.spec;
  alertFailedResults(builder, replicaSet);
  if (schedule) return { replicaSet, slots: planSchedule(builder, replicaSet, schedule) };
  if (kind === "job") return { replicaSet, slots: planJob(builder, replicaSet) };
  return planService(builder, replicaSet);
}

const maxLines = 20;

/**
 * Returns sentences that explain why a worker is not in its desired state. The list is empty if the
 * worker is healthy or does not exist.
 */
export function explain(cluster: ClusterState, name: string, now: Now): string[] {
  const worker = cluster.workers.get(name);
  if (!worker) return [];
  const outage = describeSiteOutage(cluster, worker);
  const lines = [
    ...(outage ? [`${outage}.`] : []),
    ...(plan(cluster, now).reasons.get(name) ?? []),
    ...instanceProblems(cluster, worker),
  ];
  const { deployment } = worker;
  if (deployment?.value.state === "failed" || deployment?.value.state === "rolled-back") {
    const { generation, state, message, takesBack } = deployment.value;
    const what = state === "failed" ? `Generation ${generation} has failed` : "It was rolled back";
    if (takesBack !== undefined || message !== "") lines.push(`${what}: ${message}.`);
  }
  return lines.slice(0, maxLines);
}

function instanceProblems(cluster: ClusterState, worker: WorkerState): string[] {
  const lines: string[] = [];
  // The plan has already explained the instances that stay down.
  const exits = worker.record ? exitsOf(worker, worker.record.value) : [];
  const exited = new Set(exits.map(({ slot }) => slot));
  for (const allocation of worker.slots.values()) {
    if (exited.has(allocation.slot)) continue;
    const { order, state, slot } = allocation;
    if (isResponsive(allocation)) {
      const suspicion = suspicionOf(cluster, allocation);
      if (suspicion) lines.push(`${instanceId(worker.name, slot)} ${suspicion.text}.`);
      const address = untriedAddress(cluster, worker.record?.value, allocation);
      const line = `Agent ${order?.agent} has not opened ${address} yet. Its log has the cause.`;
      if (address !== undefined && !lines.includes(line)) lines.push(line);
    } else if (order?.value.stop) {
      lines.push(`${instanceId(worker.name, slot)} is stopping on agent ${order.agent}.`);
    } else if (state || order) {
      lines.push(`${describeAllocation(allocation)}.`);
    }
  }
  return lines;
}

/**
 * Cleans up after a deleted worker. Its instances are stopped first, and then the planner's records
 * of it are deleted.
 */
function cleanUpDeletedWorker(
  builder: PlanBuilder,
  worker: WorkerState,
  living: readonly Allocation[],
): void {
  for (const allocation of living) builder.stop(allocation, "the worker is deleted");
  if (worker.slots.size > 0) return;
  const left = [
    ...[worker.deployment, worker.schedule, ...worker.setbacks.values()].map(
      (kept) => kept?.entry.key,
    ),
    ...worker.results.keys(),
  ];
  for (const key of left) {
    // Keep the records if a new worker has taken the name in the meantime.
    const conditions = [{ missing: keys.worker(worker.name) }];
    if (key !== undefined) builder.addAction({ conditions, changes: [{ delete: key }] });
  }
}
