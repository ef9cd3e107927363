// Keeps a `stop-first` service with one instance from having two processes.
//
// Within one slot, the agent starts no process before the previous one has exited. The rules here
// cover the changes that involve a second slot.

import { releaseSlot } from "../../shared/model/names.ts";
import type { PlanBuilder } from "./plan-builder.ts";
import type { ReplicaSet } from "./replica-set.ts";

/**
 * Whether replacements start beside the instances that they replace. An automatic rollback can
 * restore `start-first`, but it does not overlap with a single instance that was meant to run alone.
 */
export function startsFirst({ spec, worker }: ReplicaSet): boolean {
  if (spec.update.order !== "start-first") return false;
  const { record, deployment } = worker;
  // The planner writes a rollback and its deployment record in one transaction.
  const isRollback =
    deployment?.value.takesBack !== undefined &&
    deployment.value.generation === record?.value.generation;
  if (!isRollback || spec.count !== 1) return true;
  return ![...worker.slots.values()].some(
    ({ slot, order }) => slot !== releaseSlot && order?.value.spec.update?.order === "stop-first",
  );
}

/**
 * Whether the single instance must wait for one that is stopping. That one can be in any slot after
 * a `start-first` update or a higher count, so a free slot does not show that it has exited.
 */
export function awaitsPredecessor(builder: PlanBuilder, replicaSet: ReplicaSet): boolean {
  if (replicaSet.spec.count !== 1 || startsFirst(replicaSet)) return false;
  return [...replicaSet.worker.slots.values()].some(
    (it) => it.slot !== releaseSlot && it.order && builder.machineOf(it) && builder.isStopping(it),
  );
}
