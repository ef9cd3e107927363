// Builds the API view of an agent: its capacity, usage, instances and drain state.

import { agentOf, type Picture } from "../planner/cluster-state.ts";
import type { AgentView } from "../transfer/api.ts";
import { adviceForLost, bySlot, instanceView } from "./instance-view.ts";

/** Returns the registered agents and the lost agents that still have instances, sorted by name. */
export function agentViews(picture: Picture): AgentView[] {
  const parts = new Map<
    string,
    Pick<AgentView, "instances" | "reservedCpu" | "reservedMemoryBytes">
  >();
  for (const name of picture.agents.keys()) parts.set(name, nothing());
  for (const { slots } of picture.workers.values()) {
    for (const placed of slots.values()) {
      const part = parts.get(agentOf(placed)) ?? nothing();
      parts.set(agentOf(placed), part);
      part.instances.push(instanceView(picture, placed));
      part.reservedCpu += placed.order?.value.spec.resources.cpu ?? 0;
      part.reservedMemoryBytes += placed.order?.value.spec.resources.memoryBytes ?? 0;
    }
  }
  return [...parts]
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([name, part]) => {
      const record = picture.agents.get(name)?.record;
      const advice = record ? undefined : adviceForLost(picture, name);
      const drain = picture.drains.get(name);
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
        ...part,
      };
    });
}

export function agentView(picture: Picture, name: string): AgentView | undefined {
  return agentViews(picture).find((view) => view.name === name);
}

function nothing() {
  return { instances: [], reservedCpu: 0, reservedMemoryBytes: 0 };
}
