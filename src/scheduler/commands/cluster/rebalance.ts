// Spreads services over the agents again, typically after a drain has ended or an agent was added.
// plan/moves.ts chooses the instances and moves them.

import { commitActions } from "../../planner/commit-actions.ts";
import { chooseMoves } from "../../planner/plan/moves.ts";
import type { Action } from "../../planner/plan/plan-builder.ts";
import { isReady } from "../../planner/plan/replica-set.ts";
import {
  type Allocation,
  agentOf,
  type ClusterState,
  readClusterState,
} from "../../planner/state/cluster-state.ts";
import { noSuchWorker } from "../../shared/changes/find-worker.ts";
import type { Author } from "../../shared/changes/worker-changes.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { instanceId } from "../../shared/model/names.ts";
import { jsonOf } from "../../shared/store/record.ts";
import type { RebalanceView } from "../api/operations-api.ts";
import type { Goal, Remaining } from "../view/wait-for-goal.ts";

export interface RebalanceOptions {
  /** Restricts the moves to this worker. */
  readonly worker?: string | undefined;
  readonly dryRun?: boolean | undefined;
}

/** Requests the moves. The goal is that all of them have happened and the services are ready. */
export async function rebalance(
  { store, by, now, events }: Author,
  { worker: only, dryRun }: RebalanceOptions,
): Promise<{ readonly view: RebalanceView; readonly goal: Goal }> {
  const cluster = await readClusterState(store);
  if (only !== undefined) requireMovable(cluster, only);
  const choice = chooseMoves(cluster, { ms: now(), wallMs: now() }, only);
  const marks = new Map(choice.moves.map((allocation) => [markOf(allocation), allocation]));
  const actions = [...marks.keys()];
  const { done } = dryRun ? { done: actions } : await commitActions(store, undefined, actions);
  const moves = done.flatMap((action) => marks.get(action) ?? []);
  // An order that has changed since it was read was not marked.
  for (const action of done) marks.delete(action);
  const skipped = new Set([...choice.unsettled, ...Array.from(marks.values(), (it) => it.worker)]);
  const workers = dryRun ? [] : [...new Set(moves.map(({ worker }) => worker))];
  await events.write(
    workers.map((worker) => ({
      kind: "change",
      worker,
      message: `rebalancing of ${worker} was requested by ${by}`,
    })),
  );
  const view = {
    moves: moves.map((it) => ({ instance: instanceId(it.worker, it.slot), from: agentOf(it) })),
    skipped: [...skipped].sort(),
  };
  return { view, goal: movesGoal(cluster, moves) };
}

function requireMovable(cluster: ClusterState, name: string): void {
  const record = cluster.workers.get(name)?.written?.value;
  if (!record) throw noSuchWorker(name);
  const { kind, schedule, placement } = record.spec;
  if (kind === "service" && !schedule && placement.strategy === "spread" && !record.stopped) return;
  throw new ControlError(
    "conflict",
    `Cannot rebalance "${name}": only started services with placement.strategy spread are moved`,
  );
}

function markOf({ order }: Allocation): Action {
  if (!order) return { conditions: [], changes: [] };
  const { key, modRevision } = order.entry;
  const value = JSON.stringify({ ...jsonOf(order.entry), move: true });
  return { conditions: [{ key, modRevision }], changes: [{ put: key, value }] };
}

function movesGoal(before: ClusterState, moves: readonly Allocation[]): Goal {
  const unready = replacementsGoal(before, moves);
  return (cluster) => {
    const left = moves.flatMap(({ worker, slot, order }) => {
      const current = cluster.workers.get(worker)?.slots.get(slot)?.order;
      if (!current || current.entry.createRevision !== order?.entry.createRevision) return [];
      if (current.value.move || current.value.stop) return [worker];
      const id = instanceId(worker, slot);
      throw new ControlError("conflict", `${id} was not moved: no other agent can take it`);
    });
    if (left.length === 0) return unready(cluster);
    const text = `${left.length} of ${moves.length} instances have not moved yet`;
    return { text, workers: [...new Set(left)] };
  };
}

/**
 * Returns the goal that the services of the moved instances have as many ready instances as
 * before. A service that was already broken therefore does not block it.
 */
export function replacementsGoal(before: ClusterState, moved: readonly Allocation[]): Goal {
  const countReady = (cluster: ClusterState, name: string) =>
    [...(cluster.workers.get(name)?.slots.values() ?? [])].filter(isReady).length;
  const names = new Set(moved.map(({ worker }) => worker));
  const readyBefore = Array.from(names, (name) => [name, countReady(before, name)] as const);
  return (cluster): Remaining | undefined => {
    for (const [name, count] of readyBefore) {
      const record = cluster.workers.get(name)?.record?.value;
      if (!record || record.stopped || record.spec.kind === "job" || record.spec.schedule) continue;
      const [ready, wanted] = [countReady(cluster, name), Math.min(count, record.spec.count)];
      if (ready < wanted)
        return { text: `${name} has ${ready} of ${wanted} instances ready`, workers: [name] };
    }
    return undefined;
  };
}
