// Cleans up after a deleted worker. Its instances are stopped first, and then the planner's records
// of it are deleted.

import { keys } from "../model/keys.ts";
import type { Allocation, WorkerState } from "./cluster-state.ts";
import type { PlanBuilder } from "./plan-builder.ts";

export function cleanUpDeletedWorker(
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
