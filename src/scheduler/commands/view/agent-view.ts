// Builds the API view of an agent: its capacity, usage, instances and drain state.

import { agentOf, type ClusterState } from "../../planner/state/cluster-state.ts";
import { describeBackupProblem, describeDamage } from "../../shared/model/backups.ts";
import type { AgentView } from "../api/api.ts";
import { adviceForLost, bySlot, instanceView } from "./instance-view.ts";

/** Returns the registered agents and the lost agents that still have instances, sorted by name. */
export function agentViews(cluster: ClusterState, now = Date.now()): AgentView[] {
  const parts = new Map<
    string,
    Pick<AgentView, "instances" | "reservedCpu" | "reservedMemoryBytes">
  >();
  for (const name of cluster.agents.keys()) parts.set(name, nothing());
  for (const { slots } of cluster.workers.values()) {
    for (const allocation of slots.values()) {
      const part = parts.get(agentOf(allocation)) ?? nothing();
      parts.set(agentOf(allocation), part);
      part.instances.push(instanceView(cluster, allocation));
      part.reservedCpu += allocation.order?.value.spec.resources.cpu ?? 0;
      part.reservedMemoryBytes += allocation.order?.value.spec.resources.memoryBytes ?? 0;
    }
  }
  return [...parts]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, part]) => {
      const record = cluster.agents.get(name)?.record;
      const advice = record ? undefined : adviceForLost(cluster, name);
      const drain = cluster.drains.get(name);
      const backup = cluster.backups.get(name)?.value;
      const { instances } = part;
      instances.sort((a, b) => (a.worker < b.worker ? -1 : a.worker > b.worker ? 1 : bySlot(a, b)));
      const drained = instances.length > 0 ? "draining" : "drained";
      const state = !record ? "lost" : drain ? drained : "ready";
      return {
        ...record,
        name,
        state,
        ...(drain && { drain }),
        ...(advice && { advice }),
        ...(backup && {
          backedUpAt: backup.succeededAt,
          restoreTestedAt: backup.trial?.at,
          backupProblem: describeBackupProblem(name, backup, now) ?? describeDamage(backup),
        }),
        ...part,
      };
    });
}

/** Lists the servers' failed and overdue backups. They concern every app, because of the store. */
export function backupProblems(cluster: ClusterState, now: number): string[] {
  // All servers report the same damage.
  return [...new Set(agentViews(cluster, now).flatMap(({ backupProblem }) => backupProblem ?? []))];
}

export function agentView(cluster: ClusterState, name: string): AgentView | undefined {
  return agentViews(cluster).find((view) => view.name === name);
}

/** Like `agentView`, but also describes an agent that has neither a record nor instances. */
export function agentViewOrLost(cluster: ClusterState, name: string): AgentView {
  const drain = cluster.drains.get(name);
  return agentView(cluster, name) ?? { name, state: "lost", ...(drain && { drain }), ...nothing() };
}

function nothing() {
  return { instances: [], reservedCpu: 0, reservedMemoryBytes: 0 };
}
