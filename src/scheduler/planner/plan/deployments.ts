// Tracks the rollout of a service's generation. It succeeds when all instances are healthy. It
// fails if an instance is given up or keeps crashing, if no agent can open its stable address, or
// if there is no progress before the deadline.
//
// A failed generation is rolled back by a new generation with the last good specification, and with
// the secrets that rollback-spec.ts keeps. Instances that still run that specification stay. With
// `update.rollBackWindowMs`, crashes can still fail a generation for that long after its success.
//
// The deployment of an app's main worker includes the other processes. See app-processes.ts.

import { describeProcessEnd } from "../../shared/model/describe.ts";
import { keys } from "../../shared/model/keys.ts";
import { instanceId } from "../../shared/model/names.ts";
import { stableAddress } from "../../shared/model/ports.ts";
import { isApp } from "../../shared/model/processes.ts";
import {
  type DeploymentRecord,
  generationsKept,
  isCurrent,
  type RevisionRecord,
  restoredBy,
  type WorkerRecord,
} from "../../shared/model/records.ts";
import { needsGeneration } from "../../shared/model/spec-changes.ts";
import { changedSecrets, changedSettings } from "../../shared/model/spec-edits.ts";
import { type Condition, putJson, unchangedKey } from "../../shared/store/store.ts";
import type { Allocation } from "../state/cluster-state.ts";
import { findOutage } from "./addresses.ts";
import { type Failure, reviewProcesses } from "./app-processes.ts";
import { dependencyGenerations } from "./dependencies.ts";
import { describeExit } from "./exits.ts";
import type { PlanBuilder } from "./plan-builder.ts";
import {
  describeAllocation,
  isHealthy,
  isReady,
  lastWordsIn,
  type ReplicaSet,
} from "./replica-set.ts";
import { rollbackSpec } from "./rollback-spec.ts";
import { desiredCount, failedExits } from "./services.ts";
import { servingGeneration } from "./serving.ts";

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
const maxHistory = 20;

type Outcome = Pick<DeploymentRecord, "state" | "message" | "lastWords">;

/**
 * Updates the service's deployment record. Call it after placement, because it uses the counts of
 * placed and unplaced slots.
 */
export function reviewDeployment(builder: PlanBuilder, replicaSet: ReplicaSet): void {
  const { record, worker, isWaiting, isOff } = replicaSet;
  const deployment = worker.deployment?.value;
  if (deployment?.generation !== record.generation) return begin(builder, replicaSet);
  const { state } = deployment;
  if (needsServingUpdate(replicaSet, deployment)) return write(builder, replicaSet, deployment);
  if (state === "succeeded" || state === "rolled-back") {
    // This creates a process again if its key has been deleted by hand.
    reviewProcesses(builder, replicaSet, true);
    return state === "succeeded" ? reviewRollbackWindow(builder, replicaSet) : undefined;
  }
  if (state === "rolling" && replicaSet.releaseFailure !== undefined) {
    return fail(builder, replicaSet, { message: replicaSet.releaseFailure });
  }
  const { healthy, isComplete } = progressOf(builder, replicaSet);
  const isRollback = deployment.takesBack !== undefined;
  const isReleased = !isOff && !isWaiting && (isComplete || isRollback);
  const { waits, failure } = reviewProcesses(builder, replicaSet, isReleased);
  if (state === "rolling" && failure) return fail(builder, replicaSet, failure);
  const awaitsProcess = isComplete && waits[0] && !waits.some((wait) => wait.needsDeadline);
  const halted = haltReason(replicaSet) ?? (awaitsProcess ? "waiting" : undefined);
  if (state === "rolling" && halted !== deployment.halted) {
    return write(builder, replicaSet, { ...deployment, halted, healthy: 0 });
  }
  if (halted !== undefined) return;
  if (isComplete && isReleased && waits.length === 0 && !failure) {
    const message =
      replicaSet.unplaced > 0 ? `${replicaSet.unplaced} of its instances could not be placed` : "";
    return write(builder, replicaSet, {
      ...deployment,
      healthy,
      goodGeneration: record.generation,
      fallback: state === "rolling" ? fallbackOf(replicaSet) : undefined,
      state: isRollback ? "rolled-back" : "succeeded",
      message: isRollback ? deployment.message : message,
      lastWords: isRollback ? deployment.lastWords : undefined,
    });
  }
  if (state !== "rolling") return;
  prefetchGoodRevision(builder, replicaSet);
  const message = findProblem(builder, replicaSet, healthy);
  if (message !== undefined) return fail(builder, replicaSet, { message });
  if (healthy > deployment.healthy) write(builder, replicaSet, { ...deployment, healthy });
}

/** Counts the worker's own healthy instances, and decides whether their rollout is complete. */
function progressOf(builder: PlanBuilder, replicaSet: ReplicaSet) {
  const { worker, fresh, stale, exits, spec } = replicaSet;
  if (desiredCount(replicaSet) === 0) return { healthy: 0, isComplete: !replicaSet.isWaiting };
  const running = fresh.filter((one) => isHealthy(builder, one, spec.update.healthyMs)).length;
  const healthy = running + exits.filter(({ succeeded }) => succeeded).length;
  const isSettled = running === fresh.length && stale.length + replicaSet.pending === 0;
  const outage = findOutage(builder.cluster, worker.name, stableAddress(spec));
  const hasFailedExit = failedExits(replicaSet).length > 0;
  return { healthy, isComplete: healthy > 0 && isSettled && !hasFailedExit && !outage };
}

/** Describes why the rollout has failed, if it has. */
function findProblem(builder: PlanBuilder, replicaSet: ReplicaSet, healthy: number) {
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
    missedDeadline(builder, replicaSet, healthy)
  );
}

function fallbackOf(replicaSet: ReplicaSet): DeploymentRecord["fallback"] {
  const { rollBack, rollBackWindowMs } = replicaSet.spec.update;
  const generation = goodGenerationOf(replicaSet);
  if (!rollBack || !rollBackWindowMs || generation === undefined) return undefined;
  const restarts: Record<string, number> = {};
  for (const watched of watchedSince(replicaSet, generation)) {
    for (const { slot, state } of watched.fresh) {
      if (state?.restarts) restarts[restartsKey(watched, slot)] = state.restarts;
    }
  }
  return { generation, restarts };
}

/** Lists the worker, and those services of its app that have changed since the generation. */
function watchedSince(main: ReplicaSet, generation: number): ReplicaSet[] {
  const changed = main.processes.filter(
    ({ spec, record }) => spec.kind === "service" && (record.derived?.changedIn ?? 0) > generation,
  );
  return [main, ...changed];
}

function restartsKey({ spec }: ReplicaSet, slot: string): string {
  return spec.partOf ? instanceId(spec.name, slot) : slot;
}

/**
 * Rolls back a successful generation that has started to crash. The window is measured on this
 * planner's clock. Its end is recorded, so that a later planner does not open it again.
 */
function reviewRollbackWindow(builder: PlanBuilder, replicaSet: ReplicaSet): void {
  const { worker, record, spec } = replicaSet;
  if (!worker.deployment?.value.fallback) return;
  const { fallback, ...closed } = worker.deployment.value;
  const endsMs = worker.deployment.seenMs + (spec.update.rollBackWindowMs ?? 0);
  if (endsMs <= builder.now.ms || replicaSet.isOff) return write(builder, replicaSet, closed);
  builder.wakeAt(endsMs);
  const good = builder.revision(worker.name, fallback.generation);
  if (good === "unknown") return;
  // Once a change of an app's secrets has succeeded, the user may revoke the old values.
  const reverted = good ? changedSecrets(record.spec, rollbackSpec(record, good.spec)) : [];
  if (isApp(record.spec) && reverted.length > 0) return write(builder, replicaSet, closed);
  for (const watched of watchedSince(replicaSet, fallback.generation)) {
    const problem = lateFailure(watched, fallback.restarts);
    if (problem === undefined) continue;
    const lastWords = lastWordsIn(watched.worker, watched.record.generation);
    const message = `${problem}, within the rollback window`;
    return fail(builder, replicaSet, { message, lastWords });
  }
}

function lateFailure(watched: ReplicaSet, restarts: Readonly<Record<string, number>>) {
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

/** Whether the record has to be written only to update its `serving` field. */
function needsServingUpdate(replicaSet: ReplicaSet, { state, serving }: DeploymentRecord): boolean {
  const next = servingGeneration(replicaSet);
  // Avoid rewriting a failed deployment, because `--wait` treats every such write as a new failure,
  // except while it waits for a stop.
  if (state === "failed" && next !== null) return false;
  return next !== serving && replicaSet.failure === undefined;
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

/** Requests the revision to roll back to before it is needed, which saves a plan. */
function prefetchGoodRevision(builder: PlanBuilder, replicaSet: ReplicaSet): void {
  const good = goodGenerationOf(replicaSet);
  if (good !== undefined) builder.revision(replicaSet.worker.name, good);
}

function haltReason(replicaSet: ReplicaSet): DeploymentRecord["halted"] {
  if (replicaSet.isOff) return "stopped";
  const { isWaiting, unplaced, fresh, failure } = replicaSet;
  // Builds and release commands have their own time limits, but only once an agent has them.
  const isBuilding = failure === undefined && fresh.some(({ state }) => state?.isBuilding);
  return isBuilding || (isWaiting && unplaced === 0) ? "waiting" : undefined;
}

function begin(builder: PlanBuilder, replicaSet: ReplicaSet): void {
  const { worker, record } = replicaSet;
  const before = worker.deployment?.value;
  const at = Math.floor(builder.now.wallMs);
  write(builder, replicaSet, {
    generation: record.generation,
    state: "rolling",
    startedAt: at,
    progressAt: at,
    ...(before && !wasDown(replicaSet) && { goodGeneration: goodOf(before) }),
    dependencies: dependencyGenerations(builder.cluster, worker.name),
    healthy: 0,
    message: "",
    history: before ? historyAfter(before, at) : [],
  });
}

/**
 * Whether all earlier instances had exited for good. A rollback would run them again, against their
 * restart policy.
 */
function wasDown({ worker, record, fresh, stale }: ReplicaSet): boolean {
  const hasExit = [...worker.setbacks.values()].some(
    ({ value }) => value.final && !isCurrent(record, value.generation),
  );
  return hasExit && fresh.length === 0 && stale.every(({ state }) => state?.isDone);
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

function describeCrashes(crashed: Allocation | undefined): string | undefined {
  const state = crashed?.state;
  if (!crashed || !state) return undefined;
  // The message of a process that has only just started again says nothing about the crashes.
  const hasExit = state.exitCode !== undefined || state.signal !== undefined;
  // The cause of a backoff omits the next restart, which the rollback cancels.
  const message =
    state.phase === "starting" && hasExit
      ? describeProcessEnd(state)
      : (state.backoffCause ?? state.message);
  const what = describeAllocation({ ...crashed, state: { ...state, message } });
  return `${what}, after ${state.restarts} restarts`;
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
  const unready = replicaSet.fresh.find((allocation) => !isReady(allocation));
  const [reason] = builder.reasons.get(replicaSet.worker.name) ?? [];
  const unconfirmed = replicaSet.fresh.find(({ state }) => state?.isUnconfirmed);
  const doubt =
    unconfirmed &&
    `${instanceId(unconfirmed.worker, unconfirmed.slot)} has not kept passing its readiness check for update.healthyMs`;
  const why = unready ? describeAllocation(unready) : (doubt ?? reason ?? "");
  const counts = `${healthy} of ${desiredCount(replicaSet)} instances are healthy`;
  return `no progress for ${Math.round(deadlineMs / 1000)} s, ${counts}${why && `; ${why}`}`;
}

function fail(builder: PlanBuilder, replicaSet: ReplicaSet, failure: Failure): void {
  const { worker, record, spec } = replicaSet;
  if (!worker.deployment) return;
  const { message: problem, lastWords = lastWordsIn(worker, record.generation) } = failure;
  const deployment = { ...worker.deployment.value, lastWords };
  const good = goodGenerationOf(replicaSet);
  if (!spec.update.rollBack || good === undefined) {
    return write(builder, replicaSet, { ...deployment, state: "failed", message: problem });
  }
  const revision = builder.revision(worker.name, good);
  if (revision === "unknown") return; // The planner runs again once the revision is read.
  if (revision === undefined) {
    const message = `${problem}; cannot roll back, because generation ${good} is no longer stored`;
    return write(builder, replicaSet, { ...deployment, state: "failed", message });
  }
  // A user must learn that a replaced secret is back, for example.
  const restored = rollbackSpec(record, revision.spec);
  const reverted = spec.artifact ? changedSettings(record.spec, restored).join(", ") : "";
  rollBack(builder, replicaSet, revision, {
    state: "failed",
    lastWords,
    message: `generation ${record.generation} has failed: ${problem}${reverted && `; the rollback reverts ${reverted}`}`,
  });
}

/**
 * Returns the generation to roll back to if the newest one fails, or undefined if there is none.
 */
function goodGenerationOf({ worker, record }: Pick<ReplicaSet, "worker" | "record">) {
  const deployment = worker.deployment?.value;
  const isFinal = deployment?.takesBack !== undefined && record.sameAs !== record.generation;
  if (deployment === undefined || isFinal) return undefined;
  const goodGeneration = deployment.fallback?.generation ?? deployment.goodGeneration;
  return goodGeneration === record.generation ? undefined : goodGeneration;
}

function rollBack(
  builder: PlanBuilder,
  replicaSet: ReplicaSet,
  good: RevisionRecord,
  why: Outcome,
): void {
  const { worker, record } = replicaSet;
  const kept = worker.deployment;
  if (!kept || !worker.record) return;
  const at = Math.floor(builder.now.wallMs);
  const generation = record.generation + 1;
  const spec = rollbackSpec(record, good.spec);
  const by = { changedAt: at, changedBy: "planner" };
  const isExact = !needsGeneration(spec, good.spec);
  const restores = isExact ? restoredBy(good) : undefined;
  const next: WorkerRecord = {
    ...record,
    ...by,
    spec,
    generation,
    sameAs: isExact ? good.generation : generation,
    restores,
    hasSharedCode: good.hasSharedCode,
    revertedSecrets: Object.keys(spec.secrets).filter(
      (it) => spec.secrets[it] !== record.spec.secrets[it] || record.revertedSecrets?.includes(it),
    ),
  };
  const reason = `rolled back to ${good.generation}: ${why.message}`;
  const revision: RevisionRecord = {
    ...good,
    spec,
    generation,
    at,
    by: "planner",
    reason,
    restores,
  };
  const deployment: DeploymentRecord = {
    generation,
    state: "rolling",
    startedAt: at,
    progressAt: at,
    healthy: 0,
    goodGeneration: good.generation,
    takesBack: record.generation,
    message: why.message,
    serving: servingGeneration(replicaSet),
    lastWords: why.lastWords,
    history: historyAfter({ ...kept.value, ...why }, at),
  };
  const name = worker.name;
  const forgotten = generation - generationsKept;
  const message = `${name} is rolling back to generation ${good.generation}: ${why.message}`;
  builder.addAction({
    conditions: [builder.unchanged(name), unchanged(replicaSet)],
    changes: [
      ...builder.alert({ kind: "rolled-back", worker: name, message }),
      putJson(keys.worker(name), next),
      putJson(keys.revision(name, generation), revision),
      putJson(keys.deployment(name), deployment),
      ...(forgotten > 0 ? [{ delete: keys.revision(name, forgotten) }] : []),
    ],
    event: { kind: "roll-back", worker: name, message },
  });
}

function write(builder: PlanBuilder, replicaSet: ReplicaSet, record: DeploymentRecord): void {
  const { name } = replicaSet.worker;
  const { generation, state, message } = record;
  const progressAt = Math.floor(builder.now.wallMs);
  const serving = servingGeneration(replicaSet);
  const value = JSON.stringify({ ...record, progressAt, serving } satisfies DeploymentRecord);
  const isTransition = state !== "rolling" && state !== replicaSet.worker.deployment?.value.state;
  const text = `Generation ${generation} of ${name} has ${state === "failed" ? "failed" : "succeeded"}`;
  const report = { worker: name, message: `${text}${message && `: ${message}`}` };
  // While an app is being deployed, its own alert reports the failure of a process.
  const app = builder.cluster.workers.get(replicaSet.spec.partOf ?? "")?.deployment?.value;
  const hasFailed = isTransition && state === "failed" && app?.state !== "rolling";
  const alert = hasFailed ? builder.alert({ kind: "deployment-failed", ...report }) : [];
  builder.addAction({
    // The first condition prevents the record of a deleted worker from being recreated.
    conditions: [builder.unchanged(name), unchanged(replicaSet)],
    changes: [{ put: keys.deployment(name), value }, ...alert],
    ...(isTransition && { event: { kind: "deployment", ...report } }),
  });
}

function unchanged({ worker }: ReplicaSet): Condition {
  return unchangedKey(keys.deployment(worker.name), worker.deployment?.entry);
}

function goodOf({ state, generation, goodGeneration }: DeploymentRecord): number | undefined {
  return state === "succeeded" || state === "rolled-back" ? generation : goodGeneration;
}

function historyAfter(before: DeploymentRecord, at: number): DeploymentRecord["history"] {
  const { generation, message } = before;
  const state = before.state === "rolling" ? ("replaced" as const) : before.state;
  return [...before.history, { generation, state, at, message }].slice(-maxHistory);
}
