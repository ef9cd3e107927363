// The parts of a worker's view that only schedules have.

import { Cron } from "croner";
import { blockingDependency } from "../../planner/plan/dependencies.ts";
import { describeMisses } from "../../planner/plan/schedules.ts";
import type { ClusterState, WorkerState } from "../../planner/state/cluster-state.ts";
import type { WorkerRecord } from "../../shared/model/records.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import type { WorkerStatus, WorkerView } from "../api/api.ts";

/** A run that has not been decided for this long is overdue. It allows for clocks that differ. */
const overdueMs = 60_000;

/** Describes why runs are not taking place. A single overlap is not a problem yet. */
export function scheduleProblems(
  cluster: ClusterState,
  worker: WorkerState,
  { spec: { schedule }, stopped, changedAt }: WorkerRecord,
  now: number,
): string[] {
  if (!schedule || stopped) return [];
  const { misses, decidedUntil = 0 } = worker.schedule?.value ?? {};
  const isRepeated =
    misses !== undefined &&
    (misses.count > 1 || misses.cause === "late" || misses.cause === "dependency");
  const problems = isRepeated ? [describeMisses(worker) ?? ""] : [];
  const since = Math.max(decidedUntil * 1000, changedAt);
  if (now - since <= overdueMs || blockingDependency(cluster, worker)) return problems;
  const due = dueAt(schedule, since) ?? now;
  if (now - due <= overdueMs) return problems;
  const run = `The run due at ${new Date(due).toISOString()}`;
  return [...problems, `${run} has not been started: check that an agent or Transfer is planning`];
}

export function scheduleStatus(
  cluster: ClusterState,
  worker: WorkerState,
  { problems, instances, ready }: Pick<WorkerView, "problems" | "instances" | "ready">,
): WorkerStatus {
  if (problems.length > 0) return "degraded";
  if (instances.length > 0) return ready > 0 ? "running" : "starting";
  return blockingDependency(cluster, worker) ? "starting" : "scheduled";
}

/**
 * Returns the next due time, or undefined if another program has stored an invalid schedule. The
 * planner's reasons report that error.
 */
export function dueAt(
  schedule: NonNullable<WorkerSpec["schedule"]>,
  now: number,
): number | undefined {
  try {
    return nextRunAt(schedule, now);
  } catch {
    return undefined;
  }
}

/**
 * Returns the first due time after `now`, in milliseconds since the Unix epoch. Throws if the
 * schedule is invalid.
 */
export function nextRunAt(
  schedule: NonNullable<WorkerSpec["schedule"]>,
  now: number,
): number | undefined {
  const cron = new Cron(schedule.cron, { timezone: schedule.timeZone, paused: true });
  return cron.nextRun(new Date(now))?.getTime();
}
