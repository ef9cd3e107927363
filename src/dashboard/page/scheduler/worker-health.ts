// Decides which workers need attention, and describes their problems.

import type { InstanceView, RunView, WorkerView } from "../../../scheduler/commands/api/api.ts";
import { formatDuration, formatNumberOf } from "../lib/format.ts";
import { withoutName } from "./slot-names.ts";

/**
 * How long a restarted instance must run before it counts as stable. A crash-looping worker looks
 * healthy briefly after each start, and would otherwise jump around in the list.
 */
const stableAfterMs = 30_000;

export function isUnhealthy(worker: WorkerView, now: number): boolean {
  const { status, instances } = worker;
  if (worker.stopped) return false;
  if (status === "failed" || status === "degraded") return true;
  return (
    lastRunOf(worker)?.state === "failed" || instances.some((one) => hasRestartedRecently(one, now))
  );
}

/** Returns descriptions of the worker's problems, most important first. */
export function reasonsOf(worker: WorkerView, now: number): string[] {
  return sentencesOf(worker, now).map((sentence) => withoutName(sentence, worker.name));
}

function sentencesOf(worker: WorkerView, now: number): string[] {
  const { problems, backoffs, instances } = worker;
  if (problems.length > 0) {
    return problems.map((problem, index) => {
      const backoff = backoffs?.find((one) => one.index === index);
      return backoff ? withCountdown(backoff.text, backoff.restartAt, now) : problem;
    });
  }
  const last = lastRunOf(worker);
  if (last?.state === "failed" && !worker.stopped) return [`The last run failed: ${last.message}`];
  const restarted = instances.find((one) => hasRestartedRecently(one, now));
  return restarted
    ? [
        `${restarted.id} restarted recently (${formatNumberOf(restarted.restarts, "restart")} so far)`,
      ]
    : [];
}

/**
 * Returns the instance's message, with a live countdown during a backoff. Earlier agents report no `backoffCause`, so
 * their message is shown unchanged, with the full length of the delay.
 */
export function messageOf({ message, backoffCause, restartAt }: InstanceView, now: number): string {
  if (backoffCause === undefined || restartAt === undefined) return message;
  return withCountdown(backoffCause, restartAt, now);
}

function withCountdown(cause: string, restartAt: number, now: number): string {
  const leftMs = restartAt - now;
  return `${cause}; restarting ${leftMs < 500 ? "now" : `in ${formatDuration(leftMs)}`}`;
}

/** Counts the ready instances that have the worker's current settings. */
export function currentReady({ instances, outdated = [] }: WorkerView): number {
  return instances.filter(({ ready, generation = 0 }) => ready && !outdated.includes(generation))
    .length;
}

/** Describes how many instances are ready. There can be more than wanted during an update or a move. */
export function readyText(worker: WorkerView): string {
  const { ready, wanted } = worker;
  const current = currentReady(worker);
  if (current < ready) return `${current} new, ${ready - current} old`;
  return ready > wanted ? `${wanted} + ${ready - wanted} extra` : `${ready} of ${wanted}`;
}

/** Returns the most recent finished run. */
export function lastRunOf({ runs }: WorkerView): RunView | undefined {
  return runs?.find(({ state }) => state === "succeeded" || state === "failed");
}

function hasRestartedRecently({ restarts, startedAt }: InstanceView, now: number): boolean {
  return restarts > 0 && now - (startedAt ?? now) < stableAfterMs;
}
