// Builds the API view of an instance from its agent's report, or explains why there is no report.

import type { Exit } from "../../planner/plan/exits.ts";
import { suspicionOf } from "../../planner/plan/failing-instances.ts";
import { type Allocation, agentOf, type ClusterState } from "../../planner/state/cluster-state.ts";
import { describeMissingData } from "../../shared/model/kept-data.ts";
import { instanceId } from "../../shared/model/names.ts";
import type { InstanceView } from "../api/api.ts";

export function instanceView(cluster: ClusterState, allocation: Allocation): InstanceView {
  const { worker, slot, order, state } = allocation;
  const agent = agentOf(allocation);
  const base = { id: instanceId(worker, slot), worker, slot, agent };
  const isLost = !cluster.agents.has(agent);
  // The state from a previous agent can linger briefly, so check that the report is from the slot's
  // owner.
  if (state?.agent === agent && !isLost) {
    const view = { ...base, ...state, worker, slot };
    const suspicion = suspicionOf(cluster, allocation)?.text;
    if (suspicion === undefined) return view;
    return { ...view, ready: false, readySince: undefined, suspicion, message: suspicion };
  }
  const advice = isLost ? adviceForLost(cluster, agent) : undefined;
  const owner = cluster.workers.get(worker)?.written?.value.spec.dataOf ?? worker;
  const pin = cluster.data.get(owner);
  const outlook =
    pin?.agent === agent
      ? describeMissingData(owner, pin, "is offline")
      : `agent "${agent}" is offline; the instance is rescheduled once it is certain to have stopped`;
  return {
    ...base,
    ...(order && { generation: order.value.generation }),
    phase: isLost ? "lost" : "placed",
    ready: false,
    restarts: 0,
    cpuUsed: 0,
    memoryBytes: 0,
    message: isLost
      ? `${outlook}${advice ? `. ${advice}` : ""}`
      : `agent "${agent}" has not reported it yet`,
  };
}

/**
 * Returns advice for a lost agent that may be alive but rejected by the store. Only the agent's own
 * log can confirm that.
 */
export function adviceForLost(
  { accesses, agents }: ClusterState,
  agent: string,
): string | undefined {
  const user = accesses.get(agent)?.value.user;
  if (user === "") {
    return "If authentication was enabled, the store rejects that agent and its workers keep running: restart the agent with --user";
  }
  // If another agent with the same user is registered, the store is not rejecting that user.
  if (
    user === undefined ||
    [...agents.keys()].some((other) => accesses.get(other)?.value.user === user)
  ) {
    return undefined;
  }
  return `If that agent is running, the store may be rejecting it (${user}): check its log`;
}

/** Returns the view of an instance that has not been placed yet. */
export function waitingInstance(worker: string, slot: string, message: string): InstanceView {
  return {
    id: instanceId(worker, slot),
    worker,
    slot,
    phase: "waiting",
    ready: false,
    restarts: 0,
    cpuUsed: 0,
    memoryBytes: 0,
    message,
  };
}

/** Shows an instance that has exited and stays down, also after its agent's report is gone. */
export function exitedInstance(worker: string, exit: Exit): InstanceView {
  const { slot, succeeded, message, ...facts } = exit;
  return {
    ...waitingInstance(worker, slot, message),
    ...facts,
    phase: succeeded ? "stopping" : "failed",
    ...(succeeded && { isDone: true }),
  };
}

/** Compares slots numerically, so that "2" sorts before "10". */
export function bySlot(a: { readonly slot: string }, b: { readonly slot: string }): number {
  return a.slot.length - b.slot.length || (a.slot < b.slot ? -1 : a.slot > b.slot ? 1 : 0);
}
