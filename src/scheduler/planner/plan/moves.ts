// Moves instances of services to even out the load, when a user asks for that.
//
// The request sets `move` in each chosen order. The planner then replaces those instances like the
// ones on a drained agent, so the worker's `update` settings apply. The mark disappears with its
// order, so each request moves an instance at most once, even if the planner changes.

import { isCurrent } from "../../shared/model/records.ts";
import { jsonOf } from "../../shared/store/record.ts";
import { putJson, unchangedEntry } from "../../shared/store/store.ts";
import type { Allocation, ClusterState } from "../state/cluster-state.ts";
import { isBetter } from "./machines.ts";
import { placementRequestOf } from "./pending-placements.ts";
import { type Now, PlanBuilder } from "./plan-builder.ts";
import { collectInstances, isReady, type ReplicaSet, replicaSetOf } from "./replica-set.ts";

export interface MoveChoice {
  readonly moves: Allocation[];
  /** Services that were left alone, because they are changing or have an unready instance. */
  readonly unsettled: string[];
}

/**
 * Chooses the instances for which `spread` placement prefers another agent to their own. With
 * `only`, it considers that worker alone.
 */
export function chooseMoves(cluster: ClusterState, now: Now, only?: string): MoveChoice {
  const builder = new PlanBuilder(cluster, now);
  const candidates = new Map<Allocation, ReplicaSet>();
  const unsettled: string[] = [];
  for (const worker of cluster.workers.values()) {
    const living = collectInstances(builder, worker);
    const record = worker.record?.value;
    if (!record || record.stopped || (only ?? worker.name) !== worker.name) continue;
    const replicaSet = replicaSetOf(builder, worker, record, living);
    const { spec, fresh, stale, exits } = replicaSet;
    if (spec.kind !== "service" || spec.placement.strategy !== "spread") continue;
    const isSettled =
      stale.length === 0 && fresh.length + exits.length === spec.count && fresh.every(isReady);
    if (!isSettled) unsettled.push(worker.name);
    else for (const allocation of fresh.toReversed()) candidates.set(allocation, replicaSet);
  }
  const moves: Allocation[] = [];
  // The first pass spreads each worker, and the second evens out the agents' totals. In the
  // opposite order, the moves of the first pass would unbalance the totals again.
  for (const isForTotals of [false, true]) {
    for (const [allocation, replicaSet] of candidates) {
      const own = builder.machineOf(allocation);
      if (!own) continue;
      const request = placementRequestOf(replicaSet);
      builder.adjustReservation(allocation, -1);
      const best = builder.machines.find(request) ?? own;
      const [there = 0, here = 0] = [best, own].map(({ workers }) => workers.get(request.worker));
      if (isForTotals ? isBetter(best, own, request) : there < here) {
        best.reserve(request);
        moves.push(allocation);
        candidates.delete(allocation);
      } else {
        builder.adjustReservation(allocation, 1);
      }
    }
  }
  return { moves, unsettled };
}

/**
 * Withdraws the moves for which no other agent has room any more, and keeps those instances where
 * they are.
 */
export function cancelImpossibleMoves(builder: PlanBuilder, replicaSet: ReplicaSet): void {
  const { worker, record, spec, fresh, stale } = replicaSet;
  // With `start-first`, the room may be taken by a replacement that is already starting.
  if (fresh.length + stale.length > spec.count) return;
  const cancelled = new Set<Allocation>();
  for (const allocation of stale) {
    const { order, slot } = allocation;
    if (!order?.value.move || builder.isStopping(allocation)) continue;
    if (builder.machineOf(allocation)?.isDrained) continue;
    const { agent, entry } = order;
    if (builder.machines.find(placementRequestOf(replicaSet, undefined, agent))) continue;
    const { move: _, ...rest } = jsonOf(entry);
    const message = `${worker.name}/${slot} stays on agent ${agent}: no other agent can take it`;
    builder.addAction({
      conditions: [unchangedEntry(entry)],
      changes: [putJson(entry.key, rest)],
      event: { kind: "place", worker: worker.name, agent, slot, message },
    });
    if (isCurrent(record, order.value.generation)) cancelled.add(allocation);
  }
  if (cancelled.size === 0) return;
  replicaSet.stale = stale.filter((allocation) => !cancelled.has(allocation));
  fresh.push(...cancelled);
}
