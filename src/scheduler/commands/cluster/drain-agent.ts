// Drains an agent, or returns it to service.

import {
  type Allocation,
  agentOf,
  type ClusterState,
  readClusterState,
} from "../../planner/state/cluster-state.ts";
import type { Author } from "../../shared/changes/worker-changes.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { keys } from "../../shared/model/keys.ts";
import type { DrainRecord } from "../../shared/model/records.ts";
import { putJson } from "../../shared/store/store.ts";
import type { Goal } from "../view/wait-for-goal.ts";
import { replacementsGoal } from "./rebalance.ts";

export interface Drain {
  /** Number of service instances on the agent, which move away. */
  readonly services: number;
  /** Number of job instances on the agent, which run to completion. */
  readonly jobs: number;
  /** Whether any other agent is registered and not drained. */
  readonly hasOtherAgent: boolean;
  /** The agent has no instances, and its services are ready elsewhere. */
  readonly goal: Goal;
}

export async function drainAgent(
  { store, by, now, events }: Author,
  name: string,
  reason: string,
): Promise<Drain> {
  const cluster = await readClusterState(store);
  const instances = instancesOn(cluster, name);
  const isGone = !cluster.agents.has(name);
  // An agent that is no longer registered may still hold claims that have to move.
  if (isGone && !cluster.accesses.has(name) && instances.length === 0) throw noSuchAgent(name);
  const record: DrainRecord = { since: now(), by, reason, ...(isGone && { isGone }) };
  await store.commit([], [putJson(keys.drain(name), record)]);
  const message = `agent ${name} was drained${reason ? ` (${reason})` : ""} by ${by}`;
  await events.write([{ kind: "drain", agent: name, message }]);
  const jobs = isGone ? 0 : instances.filter(isJob).length;
  const others = [...cluster.agents.keys()].filter((it) => it !== name && !cluster.drains.has(it));
  return {
    services: instances.length - jobs,
    jobs,
    hasOtherAgent: others.length > 0,
    goal: drainGoal(name, replacementsGoal(cluster, instances)),
  };
}

/** Ends a drain, also while the agent is not registered. Returns false if there was none. */
export async function endDrain({ store, by, events }: Author, name: string): Promise<boolean> {
  const key = keys.drain(name);
  const { entries } = await store.readKeys([key, keys.agent(name), keys.access(name)]);
  if (entries.length === 0) throw noSuchAgent(name);
  if (!entries.some((entry) => entry.key === key)) return false;
  await store.commit([], [{ delete: key }]);
  const message = `agent ${name} was returned to service by ${by}`;
  await events.write([{ kind: "drain", agent: name, message }]);
  return true;
}

export function noSuchAgent(name: string): ControlError {
  return new ControlError("not-found", `There is no agent "${name}"`, {
    hint: "`portal agents list` shows all agents",
  });
}

function drainGoal(name: string, replacements: Goal): Goal {
  return (cluster) => {
    if (!cluster.drains.has(name)) {
      throw new ControlError("conflict", `The drain of ${name} was ended before it was complete`);
    }
    const left = instancesOn(cluster, name);
    if (left.length === 0) return replacements(cluster);
    return {
      text: `${name} still has ${left.length} ${left.length === 1 ? "instance" : "instances"}`,
      workers: [...new Set(left.map(({ worker }) => worker))],
      isBusy: left.some((allocation) => isJob(allocation) && allocation.state?.pid !== undefined),
    };
  };
}

function instancesOn({ workers }: ClusterState, name: string): Allocation[] {
  const all = [...workers.values()].flatMap(({ slots }) => [...slots.values()]);
  return all.filter((allocation) => agentOf(allocation) === name);
}

function isJob({ order }: Allocation): boolean {
  return order?.value.spec.kind === "job";
}
