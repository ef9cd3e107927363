// Builds the API views of jobs and scheduled workers, each with all its stored runs.

import type { ClusterState } from "../planner/cluster-state.ts";
import type { JobView } from "../transfer/api.ts";
import { runViews } from "./run-view.ts";
import { workerViews } from "./worker-view.ts";

export function jobViews(cluster: ClusterState, now: number): JobView[] {
  return workerViews(cluster, now)
    .filter(({ spec }) => spec.kind === "job" || spec.schedule)
    .map(({ name, status, spec, nextRunAt, instances }) => ({
      name,
      status,
      ...(spec.schedule && { schedule: spec.schedule }),
      ...(nextRunAt !== undefined && { nextRunAt }),
      runs: runViews(instances, cluster.workers.get(name)?.results.values() ?? []),
    }));
}
