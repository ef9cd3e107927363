// Finds the instances that pass their checks but do not serve, according to their own agent or to the
// forwarders. This decides only what is reported. It causes no restart, and does not affect an update.

import { toMessage } from "../../shared/model/describe.ts";
import { keys } from "../../shared/model/keys.ts";
import { instanceId } from "../../shared/model/names.ts";
import type { Allocation, ClusterState, WorkerState } from "../state/cluster-state.ts";
import type { PlanBuilder } from "./plan-builder.ts";

export interface Suspicion {
  /** A predicate for the instance's id. */
  readonly text: string;
  /** Whether a forwarder has seen the instance keep failing while another one served. */
  readonly isConfirmed?: boolean;
}

/** A busy instance can seem frozen for a moment. */
const minFrozenMs = 30_000;

export function suspicionOf(cluster: ClusterState, allocation: Allocation): Suspicion | undefined {
  const { worker, slot, state } = allocation;
  if (!state?.ready) return undefined;
  if (state.suspicion !== undefined) return { text: state.suspicion };
  let found: Suspicion | undefined;
  for (const [agent, { value }] of cluster.listeners.get(worker) ?? []) {
    const verdict = value.failing?.find(
      ({ id }) => id === keys.endpoint(state.agent, worker, slot),
    );
    if (!verdict) continue;
    const text = `has failed all its recent requests through agent ${agent}: ${toMessage(verdict.cause)}`;
    if (verdict.isConfirmed) return { text, isConfirmed: true };
    found ??= { text };
  }
  return found;
}

/**
 * Raises one alert for each instance that keeps failing while another one serves. If none serves, the
 * site is down, which has an alert of its own.
 */
export function alertFailingInstances(builder: PlanBuilder, worker: WorkerState): void {
  const { cluster, now } = builder;
  if (now.alertsSince === undefined) return;
  const ready = [...worker.slots.values()].filter((it) => it.state?.ready && !it.order?.value.stop);
  const failing = ready.flatMap((allocation) => {
    const suspicion = suspicionOf(cluster, allocation);
    return suspicion ? { ...allocation, ...suspicion } : [];
  });
  if (failing.length === ready.length) return;
  for (const { slot, state, text, isConfirmed, suspicionSeenMs = now.ms } of failing) {
    const dueMs = state?.suspicion ? suspicionSeenMs + minFrozenMs : Number.POSITIVE_INFINITY;
    builder.wakeAt(dueMs);
    const key = keys.openAlert("instance-unhealthy", worker.name, slot);
    if ((!isConfirmed && now.ms < dueMs) || cluster.openAlerts.has(key)) continue;
    const id = instanceId(worker.name, slot);
    const message = `${id} ${text}. Other instances are healthy. \`portal worker restart ${id}\` restarts it`;
    const place = { worker: worker.name, agent: state?.agent, slot };
    const changes = builder.alert({ kind: "instance-unhealthy", ...place, message });
    builder.addAction({ conditions: [{ missing: key }], changes });
  }
}
