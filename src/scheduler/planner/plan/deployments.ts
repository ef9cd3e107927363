// Tracks the rollout of a service's generation. It succeeds when all instances are healthy, and
// deployment-failures.ts decides when it has failed.
//
// A failed generation is rolled back by a new generation with the last good specification, and with
// the secrets that rollback-spec.ts keeps. Instances that still run that specification stay. With
// `update.rollBackWindowMs`, crashes can still fail a generation for that long after its success.
//
// The deployment of an app's main worker includes the other processes. See app-processes.ts.

import { keys } from "../../shared/model/keys.ts";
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
import { findOutage } from "./addresses.ts";
import { type Failure, reviewProcesses } from "./app-processes.ts";
import { dependencyGenerations } from "./dependencies.ts";
import { findProblem, goodGenerationOf, lateFailure, restartsKey } from "./deployment-failures.ts";
import type { PlanBuilder } from "./plan-builder.ts";
import { isHealthy, lastWordsIn, type ReplicaSet } from "./replica-set.ts";
import { rollbackSpec } from "./rollback-spec.ts";
import { desiredCount, failedExits } from "./services.ts";
import { servingGeneration } from "./serving.ts";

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

/** Whether the record has to be written only to update its `serving` field. */
function needsServingUpdate(replicaSet: ReplicaSet, { state, serving }: DeploymentRecord): boolean {
  const next = servingGeneration(replicaSet);
  // Avoid rewriting a failed deployment, because `--wait` treats every such write as a new failure,
  // except while it waits for a stop.
  if (state === "failed" && next !== null) return false;
  return next !== serving && replicaSet.failure === undefined;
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
  const serving = servingGeneration(replicaSet);
  const isTransition = state !== "rolling" && state !== replicaSet.worker.deployment?.value.state;
  // Views show this as the time of the outcome, so later bookkeeping must not change it.
  const hasProgressed = state === "rolling" || isTransition;
  const progressAt = hasProgressed ? Math.floor(builder.now.wallMs) : record.progressAt;
  const value = JSON.stringify({ ...record, progressAt, serving } satisfies DeploymentRecord);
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
