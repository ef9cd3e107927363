// Raises one alert for each outage of a site. The outage has a record in the store, so a new planner
// does not repeat the alert. Each period is measured from when this planner saw the record change.
//
//   no record  → pending      the site is down
//   pending    → no record    an instance has been ready for `steadyMs`
//   pending    → reported     the site is down after `graceMs`, which queues the alert
//   reported   ⇄ recovering   the site is up, or down again
//   recovering → no record    the site has stayed up for `recoveredMs`

import { unreachable } from "../../../base/assert.ts";
import type { OutageRecord } from "../../shared/model/alerts.ts";
import { toMessage } from "../../shared/model/describe.ts";
import { keys } from "../../shared/model/keys.ts";
import { releaseSlot } from "../../shared/model/names.ts";
import { stableAddress } from "../../shared/model/ports.ts";
import { putJson, unchangedEntry, unchangedKey } from "../../shared/store/store.ts";
import type { Allocation, ClusterState, WorkerState } from "../state/cluster-state.ts";
import { findExpiredCertificate, findOutage } from "./addresses.ts";
import type { Action, PlanBuilder } from "./plan-builder.ts";
import { describeAllocation, isHealthy } from "./replica-set.ts";

/** Agents need up to about 35 s to notice a fault, and the alert is due within a minute. */
const graceMs = 20_000;
/** A program in a crash loop can be ready for a moment after each start. */
const steadyMs = 10_000;
const recoveredMs = 60_000;

/** Call it after placement, so that the alert can say why an instance is missing. */
export function reviewSiteOutage(builder: PlanBuilder, worker: WorkerState): void {
  const { name, outage } = worker;
  const isExcused = isStoppedByUpdate(worker) && (!outage || outage.value.state === "pending");
  if (!shouldServe(builder.cluster, worker) || isExcused) {
    if (outage) builder.deleteEntry(outage.entry);
    return;
  }
  const cause = findCause(builder.cluster, worker, builder.reasons.get(name)?.[0]);
  if (!outage) {
    if (cause) builder.addAction(enter(worker, "pending"));
    return;
  }
  const hasLasted = (ms: number) => {
    builder.wakeAt(outage.seenMs + ms);
    return outage.seenMs + ms <= builder.now.ms;
  };
  const isSteady = (allocation: Allocation) => isHealthy(builder, allocation, steadyMs);
  const { state } = outage.value;
  switch (state) {
    case "pending":
      if (cause && hasLasted(graceMs) && !isBridged(builder.cluster, worker))
        report(builder, worker, cause);
      if (!cause && instancesOf(worker).some(isSteady)) builder.deleteEntry(outage.entry);
      return;
    case "reported":
      if (!cause) builder.addAction(enter(worker, "recovering"));
      return;
    case "recovering":
      if (cause) return builder.addAction(enter(worker, "reported"));
      if (!hasLasted(recoveredMs)) return;
      return builder.addAction({
        conditions: [unchangedEntry(outage.entry)],
        changes: [{ delete: outage.entry.key }],
        event: { kind: "site-up", worker: name, message: `${name} is up again` },
      });
    default:
      unreachable(state);
  }
}

/** Describes an outage that has been reported and continues. */
export function describeSiteOutage(cluster: ClusterState, worker: WorkerState): string | undefined {
  // A planner of an earlier release does not update the record.
  if (worker.outage?.value.state !== "reported" || !shouldServe(cluster, worker)) return undefined;
  const cause = findCause(cluster, worker);
  return cause && `The site is down: ${cause}`;
}

/** Whether the worker is a site that has been deployed, and that its owner has not taken offline. */
export function shouldServe(cluster: ClusterState, { record, deployment }: WorkerState): boolean {
  if (!record?.value.spec.site || deployment?.value.goodGeneration === undefined) return false;
  const { spec, stopped } = record.value;
  const app = cluster.workers.get(spec.partOf ?? spec.name)?.record?.value;
  return !stopped && spec.count > 0 && app?.maintenance === undefined;
}

/** A `stop-first` update has a gap by design. If it fails, it raises an alert of its own. */
function isStoppedByUpdate({ record, deployment }: WorkerState): boolean {
  if (record?.value.spec.update.order !== "stop-first") return false;
  return deployment?.value.state === "rolling" && deployment.value.halted === undefined;
}

/** Whether the site is restarting on request, and every agent lets its visitors wait for that. */
function isBridged(cluster: ClusterState, worker: WorkerState): boolean {
  const listeners = [...(cluster.listeners.get(worker.name)?.values() ?? [])];
  const isOnItsWay = ({ state }: Allocation) =>
    state?.phase === "stopping" || state?.phase === "starting";
  return (
    listeners.length > 0 &&
    listeners.every(({ value }) => value.isHolding && !value.outage) &&
    instancesOf(worker).some(isOnItsWay)
  );
}

/** Returns why the site is down, or undefined if it is up. */
function findCause(cluster: ClusterState, worker: WorkerState, obstacle = "no instance is ready") {
  const instances = instancesOf(worker);
  // Any generation counts, because an instance serves while its successor is being installed.
  if (!instances.some(({ state }) => state?.ready && !state.suspicion)) {
    return instances[0] ? describeAllocation(instances[0]) : obstacle;
  }
  for (const [agent, { value }] of cluster.listeners.get(worker.name) ?? []) {
    if (value.outage) return `all requests through agent ${agent} fail: ${toMessage(value.outage)}`;
  }
  const closed = findOutage(cluster, worker.name, stableAddress(worker.record?.value.spec ?? {}));
  return closed?.message ?? findExpiredCertificate(cluster, worker);
}

function instancesOf({ slots }: WorkerState): Allocation[] {
  return [...slots.values()].filter(({ slot, state }) => state && slot !== releaseSlot);
}

function report(builder: PlanBuilder, worker: WorkerState, cause: string): void {
  const { name } = worker;
  const event = { kind: "site-down", worker: name, message: `${name} is down: ${cause}` } as const;
  const { conditions, changes } = enter(worker, "reported");
  builder.addAction({ conditions, changes: [...changes, ...builder.alert(event)], event });
}

function enter({ name, outage }: WorkerState, state: OutageRecord["state"]): Action {
  const key = keys.outage(name);
  return { conditions: [unchangedKey(key, outage?.entry)], changes: [putJson(key, { state })] };
}
