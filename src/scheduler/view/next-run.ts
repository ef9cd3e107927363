// Computes when a schedule is next due.

import { Cron } from "croner";
import type { WorkerSpec } from "../model/worker-spec.ts";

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
