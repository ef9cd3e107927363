// The runs of a job or a schedule: those under way, and how the others have ended.

import type { ResultRecord } from "../model/records.ts";
import type { InstanceView, RunView } from "../transfer/api.ts";

/** Newest first. */
export function runViews(
  instances: readonly InstanceView[],
  results: Iterable<ResultRecord>,
): RunView[] {
  const runs = [...instances.map(runOfInstance), ...Array.from(results, runOfResult)];
  return runs.sort((a, b) => timeOf(b) - timeOf(a));
}

function runOfInstance(instance: InstanceView): RunView {
  const { slot, agent, generation, startedAt, exitCode, signal, progress, message } = instance;
  const isWaiting = instance.phase === "waiting" || instance.phase === "placed";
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

/** What is still to come or under way comes first. */
function timeOf({ dueAt: due, startedAt, endedAt }: RunView): number {
  return endedAt ?? due ?? startedAt ?? Number.MAX_SAFE_INTEGER;
}

/** Without the fields that are undefined: JSON has none of them. */
function defined<Fields extends object>(
  fields: Fields,
): { [Name in keyof Fields]?: NonNullable<Fields[Name]> } {
  return Object.fromEntries(
    Object.entries(fields).filter(([, value]) => value !== undefined),
  ) as never;
}
