// Cleans up after a deleted worker. Its instances are stopped first, and then the planner's records
// of it are deleted.

import { keys } from "../model/keys.ts";
import type { Placed, WorkerPicture } from "./cluster-state.ts";
import type { Planning } from "./plan-builder.ts";

export function clearLeftovers(
  planning: Planning,
  worker: WorkerPicture,
  living: readonly Placed[],
): void {
  for (const placed of living) planning.stop(placed, "the worker is deleted");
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
    if (key !== undefined) planning.act({ conditions, changes: [{ delete: key }] });
  }
}
