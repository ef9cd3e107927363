// Waits for the outcome of an operation that does not change a worker's record, such as a drain or
// the restart of one instance.

import { type Clock, systemClock } from "../../../io/time/clock.ts";
import { explain } from "../../planner/plan/plan.ts";
import type { ClusterState } from "../../planner/state/cluster-state.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import type { Store } from "../../shared/store/store.ts";
import { ClusterWatch } from "./cluster-watch.ts";

/**
 * Returns what remains to be done, or undefined once the operation has succeeded. Throws a
 * ControlError if it has failed.
 */
export type Goal = (cluster: ClusterState) => Remaining | undefined;

export interface Remaining {
  /** Describes the present state. A text that has not occurred before counts as progress. */
  readonly text: string;
  /** The workers whose problems can explain a timeout. */
  readonly workers: readonly string[];
  /** True while a job is running, which counts as progress for as long as it takes. */
  readonly isBusy?: boolean;
}

export interface GoalOptions {
  /** Limits the whole wait. Without it, the wait fails after a long time without progress. */
  readonly timeoutMs?: number | undefined;
  readonly signal: AbortSignal;
  readonly onProgress?: (text: string) => void;
  readonly clock?: Clock;
}

const stalledMs = 60_000;
const maxReasons = 5;

/**
 * Returns true when the goal is reached, and false if the signal aborts first. Throws a
 * ControlError if the operation fails or times out. A timeout does not cancel the operation.
 */
export async function waitForGoal(
  store: Store,
  goal: Goal,
  options: GoalOptions,
): Promise<boolean> {
  const { timeoutMs, signal, onProgress, clock = systemClock } = options;
  const startedMs = clock.now();
  await using watch = new ClusterWatch(store, clock, signal);
  if (!(await watch.load())) return false;
  const seen = new Set<string>();
  let progressMs = startedMs;
  for (; !signal.aborted; await watch.next()) {
    const remaining = goal(watch.cluster);
    if (!remaining) return true;
    const { text, workers, isBusy } = remaining;
    const ms = clock.now();
    if (isBusy || !seen.has(text)) progressMs = ms;
    if (!seen.has(text)) onProgress?.(text);
    seen.add(text);
    if (
      timeoutMs === undefined
        ? ms - progressMs <= maxStallMs(watch.cluster, workers)
        : ms - startedMs <= timeoutMs
    ) {
      continue;
    }
    await watch.confirm();
    const reasons = workers
      .slice(0, maxReasons)
      .flatMap((name) => explain(watch.cluster, name, { ms, wallMs: clock.wallNow() }));
    const title = `Stopped waiting after ${Math.round((ms - startedMs) / 1000)} s: ${text}`;
    throw new ControlError("conflict", [title, ...reasons.slice(0, maxReasons)].join("\n  "), {
      hint: "the operation continues; `portal worker list` shows its progress",
    });
  }
  return false;
}

/** Returns a minute plus the pauses that the workers' own settings can cause in a healthy move. */
function maxStallMs({ workers }: ClusterState, names: readonly string[]): number {
  const pausesMs = names.map((name) => {
    const spec = workers.get(name)?.record?.value.spec;
    return spec ? spec.update.healthyMs + spec.stop.timeoutMs + (spec.stop.drainMs ?? 0) : 0;
  });
  return stalledMs + pausesMs.reduce((a, b) => Math.max(a, b), 0);
}
