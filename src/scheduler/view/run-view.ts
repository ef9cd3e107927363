// Builds the API views of the active and finished runs of a job or schedule.

import type { ResultRecord } from "../model/records.ts";
import { isUnstarted } from "../planner/replica-set.ts";
import type { InstanceView, RunView } from "../transfer/api.ts";

/** Returns the runs, newest first. */
export function runViews(
  instances: readonly InstanceView[],
  results: Iterable<ResultRecord>,
): RunView[] {
  const runs = [...instances.map(runOfInstance), ...Array.from(results, runOfResult)];
  return runs.sort((a, b) => timeOf(b) - timeOf(a));
}

function runOfInstance(instance: InstanceView): RunView {
  const { slot, agent, generation, startedAt, exitCode, signal, progress, message } = instance;
  const isWaiting =
    ["waiting", "placed", "lost"].includes(instance.phase) ||
    instance.isBlocked ||
    isUnstarted(instance);
  const state = instance.phase === "failed" ? "failed" : isWaiting ? "waiting" : "running";
  return {
    slot,
    ...dueAt(slot),
    state,
    ...defined({
      agent,
      generation,
      startedAt,
      exitCode,
      signal,
      progress,
      lastLines: instance.lastLines,
    }),
    message,
  };
}

function runOfResult(result: ResultRecord): RunView {
  const { slot, agent, generation, startedAt, endedAt, exitCode, signal, message } = result;
  return {
    slot,
    ...dueAt(slot),
    state: result.succeeded ? "succeeded" : "failed",
    ...defined({
      agent,
      generation,
      startedAt,
      endedAt,
      exitCode,
      signal,
      lastLines: result.lastLines,
    }),
    message,
  };
}

function dueAt(slot: string): { readonly dueAt?: number } {
  const seconds = /^at-(\d+)/.exec(slot)?.[1];
  return seconds === undefined ? {} : { dueAt: Number(seconds) * 1000 };
}

/**
 * Returns the time to sort a run by. A run that has not started yet and has no due time sorts as
 * the newest.
 */
function timeOf({ dueAt: due, startedAt, endedAt }: RunView): number {
  return endedAt ?? due ?? startedAt ?? Number.MAX_SAFE_INTEGER;
}

/** Removes the fields whose value is undefined. */
function defined<Fields extends object>(
  fields: Fields,
): { [Name in keyof Fields]?: NonNullable<Fields[Name]> } {
  return Object.fromEntries(
    Object.entries(fields).filter(([, value]) => value !== undefined),
  ) as never;
}
