// Builds the API views of the active and finished runs of a job or schedule.

import { withoutNullish } from "../../../base/options/option-rules.ts";
import { isUnstarted } from "../../planner/plan/replica-set.ts";
import type { ResultRecord } from "../../shared/model/records.ts";
import type { InstanceView, RunView } from "../api/api.ts";

/** Returns the runs, newest first. */
export function runViews(
  instances: readonly InstanceView[],
  results: Iterable<ResultRecord>,
): RunView[] {
  const runs = [...instances.map(runOfInstance), ...Array.from(results, runOfResult)];
  return runs.sort((a, b) => timeOf(b) - timeOf(a));
}

function runOfInstance(instance: InstanceView): RunView {
  const isWaiting =
    ["waiting", "placed", "lost"].includes(instance.phase) ||
    instance.isBlocked ||
    isUnstarted(instance);
  return runView(
    instance,
    instance.phase === "failed" ? "failed" : isWaiting ? "waiting" : "running",
  );
}

function runOfResult(result: ResultRecord): RunView {
  return runView(result, result.succeeded ? "succeeded" : "failed");
}

function runView(run: Omit<RunView, "state">, state: RunView["state"]): RunView {
  const { slot, agent, generation, startedAt, endedAt, exitCode, signal, progress, lastLines } =
    run;
  const facts = { agent, generation, startedAt, endedAt, exitCode, signal, progress, lastLines };
  return { slot, ...dueAt(slot), state, ...withoutNullish(facts), message: run.message };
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
