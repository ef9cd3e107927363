// Decides whether a generation has failed, and describes why: an instance is given up, refuses the
// generation or keeps crashing, no agent can open the stable address, or the rollout misses its
// deadline. It writes nothing. deployments.ts records the failure and rolls back.

import { describeProcessEnd } from "../../shared/model/describe.ts";
import { instanceId } from "../../shared/model/names.ts";
import { stableAddress } from "../../shared/model/ports.ts";
import { isApp } from "../../shared/model/processes.ts";
import { isSoleWriter } from "../../shared/model/sole-writer.ts";
import type { Allocation } from "../state/cluster-state.ts";
import { findOutage } from "./addresses.ts";
import { describeExit } from "./exits.ts";
import type { PlanBuilder } from "./plan-builder.ts";
import { describeAllocation, isReady, isResponsive, type ReplicaSet } from "./replica-set.ts";
import { desiredCount, failedExits } from "./services.ts";

/**
 * If a rollback is possible, a generation fails when an unready instance has restarted this many
 * times.
 */
const maxCrashes = 3;

/** Number of restarts of one instance that fail a generation within its rollback window. */
const maxLateCrashes = 2;

/**
 * A generation fails if no agent can listen on its stable address for this long. A shorter outage
 * is normal while a previous owner releases the port.
 */
const maxOutageMs = 3_000;

/** Time that the installation of stored code may take in addition to the deadline. */
const maxInstallMs = 600_000;

/** Describes why the rollout has failed, if it has. */
export function findProblem(builder: PlanBuilder, replicaSet: ReplicaSet, healthy: number) {
  const { worker, spec } = replicaSet;
  const [failedExit] = failedExits(replicaSet);
  if (failedExit) return describeExit(worker.name, failedExit);
  const outage = findOutage(builder.cluster, worker.name, stableAddress(spec));
  if (outage) {
    const endsMs = outage.sinceMs + maxOutageMs;
    if (endsMs <= builder.now.ms) return outage.message;
    builder.wakeAt(endsMs);
  }
  return (
    replicaSet.failure ??
    earlierFailure(replicaSet) ??
    refusal(replicaSet) ??
    crashLoop(replicaSet) ??
    exitWhileClientsWait(replicaSet) ??
    missedDeadline(builder, replicaSet, healthy)
  );
}

/** Describes a failure within the rollback window. `restarts` holds the counts at the success. */
export function lateFailure(watched: ReplicaSet, restarts: Readonly<Record<string, number>>) {
  if (desiredCount(watched) === 0) return undefined;
  const [exit] = failedExits(watched);
  const mayExit = watched.spec.partOf || (isApp(watched.record.spec) && !watched.spec.site);
  const crashed = watched.fresh.find(({ slot, state }) => {
    // Many queue workers exit cleanly after some jobs, and expect to be restarted.
    if (!state || (mayExit && state.exitCode === 0)) return false;
    return state.restarts - (restarts[restartsKey(watched, slot)] ?? 0) >= maxLateCrashes;
  });
  return (
    (exit && describeExit(watched.worker.name, exit)) ??
    watched.failure ??
    earlierFailure(watched) ??
    describeCrashes(crashed)
  );
}

/** Returns the key of an instance in a deployment's `fallback.restarts`. */
export function restartsKey({ spec }: ReplicaSet, slot: string): string {
  return spec.partOf ? instanceId(spec.name, slot) : slot;
}

/**
 * Returns the generation to roll back to if the newest one fails, or undefined if there is none.
 */
export function goodGenerationOf({ worker, record }: Pick<ReplicaSet, "worker" | "record">) {
  const deployment = worker.deployment?.value;
  const isFinal = deployment?.takesBack !== undefined && record.sameAs !== record.generation;
  if (deployment === undefined || isFinal) return undefined;
  const goodGeneration = deployment.fallback?.generation ?? deployment.goodGeneration;
  return goodGeneration === record.generation ? undefined : goodGeneration;
}

/**
 * Describes an instance of this generation that an earlier plan found given up. That plan stopped
 * the instance, but it may have been unable to roll back, or its planner may have died first.
 */
function earlierFailure({ worker, record }: ReplicaSet): string | undefined {
  // The setbacks of a rollback include the failures of the instances that it kept.
  if (worker.deployment?.value.takesBack !== undefined) return undefined;
  for (const [slot, { value }] of worker.setbacks) {
    if (value.final || value.generation !== record.generation) continue;
    return `${instanceId(worker.name, slot)} on agent ${value.agent}: ${value.message || "failed"}`;
  }
  return undefined;
}

function refusal({ fresh, record }: ReplicaSet): string | undefined {
  for (const { worker, slot, state } of fresh) {
    if (state?.refusal?.generation !== record.generation) continue;
    return `${instanceId(worker, slot)} on agent ${state.agent}: ${state.refusal.message}`;
  }
  return undefined;
}

function crashLoop({ fresh, record, worker }: ReplicaSet): string | undefined {
  if (goodGenerationOf({ worker, record }) === undefined && !record.spec.partOf) return undefined;
  const crashed = fresh.find(
    (allocation) =>
      allocation.state?.generation === record.generation &&
      allocation.state.restarts >= maxCrashes &&
      !isReady(allocation),
  );
  return describeCrashes(crashed);
}

/**
 * The clients of a single `stop-first` instance with kept data wait through every restart, so its
 * first exit fails the generation. A rollback keeps its restarts, because the failed release may have
 * left a lock behind.
 */
function exitWhileClientsWait(replicaSet: ReplicaSet): string | undefined {
  const { fresh, record, spec, worker } = replicaSet;
  if (!isSoleWriter(spec) || !spec.update.rollBack || goodGenerationOf(replicaSet) === undefined)
    return undefined;
  if (worker.deployment?.value.takesBack !== undefined) return undefined;
  const exited = fresh.find(({ state }) => {
    if (state?.generation !== record.generation || state.ready) return false;
    // A backoff without an exit can mean that the machine lacks memory, which counts as no restart.
    return state.restarts > 0 || (state.phase === "backoff" && hasExit(state));
  });
  return describeCrashes(exited);
}

function hasExit({ exitCode, signal }: NonNullable<Allocation["state"]>): boolean {
  return exitCode !== undefined || signal !== undefined;
}

function describeCrashes(crashed: Allocation | undefined): string | undefined {
  const state = crashed?.state;
  if (!crashed || !state) return undefined;
  // The message of a process that has only just started again says nothing about the crashes.
  // The cause of a backoff omits the next restart, which the rollback cancels.
  const message =
    state.phase === "starting" && hasExit(state)
      ? describeProcessEnd(state)
      : (state.backoffCause ?? state.message);
  const what = describeAllocation({ ...crashed, state: { ...state, message } });
  return state.restarts > 1 ? `${what}, after ${state.restarts} restarts` : what;
}

/**
 * Describes the failure if the progress deadline has passed. The deadline runs from when this
 * planner last saw the record change or an installation end.
 */
function missedDeadline(
  builder: PlanBuilder,
  replicaSet: ReplicaSet,
  healthy: number,
): string | undefined {
  const { deployment } = replicaSet.worker;
  if (!deployment) return undefined;
  const { fresh, spec } = replicaSet;
  const isInstalling = fresh.some(({ state }) => state?.isInstalling);
  const deadlineMs = spec.update.deadlineMs + (isInstalling ? maxInstallMs : 0);
  const installedMs = fresh.map(({ installedSeenMs = 0 }) => installedSeenMs);
  const endsMs = Math.max(deployment.seenMs, ...installedMs) + deadlineMs;
  if (endsMs > builder.now.ms) {
    builder.wakeAt(endsMs);
    return undefined;
  }
  const unready = replicaSet.fresh.find((allocation) => !isResponsive(allocation));
  const [reason] = builder.reasons.get(replicaSet.worker.name) ?? [];
  const unconfirmed = replicaSet.fresh.find(({ state }) => state?.isUnconfirmed);
  const doubt =
    unconfirmed &&
    `${instanceId(unconfirmed.worker, unconfirmed.slot)} has not kept passing its readiness check for update.healthyMs`;
  const why = unready ? describeAllocation(unready) : (doubt ?? reason ?? "");
  const counts = `${healthy} of ${desiredCount(replicaSet)} instances are healthy`;
  return `no progress for ${Math.round(deadlineMs / 1000)} s, ${counts}${why && `; ${why}`}`;
}
