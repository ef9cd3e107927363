// Tracks the rollout of a service's generation. It succeeds when all instances are healthy. It
// fails if an instance is given up or keeps crashing, or if there is no progress before the
// deadline.
//
// A failed generation is rolled back once, by a new generation with the last good specification.
// Instances that still run that specification are kept.

import { keys } from "../model/keys.ts";
import {
  type DeploymentRecord,
  generationsKept,
  isCurrent,
  type RevisionRecord,
  type WorkerRecord,
} from "../model/records.ts";
import type { Condition } from "../store/store.ts";
import { dependencyGenerations } from "./dependencies.ts";
import { describeExit } from "./exits.ts";
import type { Planning } from "./plan-builder.ts";
import { describe, isHealthy, isReady, lastWordsIn, type Staff } from "./replica-set.ts";
import { failedExits, wantedCount } from "./services.ts";
import { servingGeneration } from "./serving.ts";

/**
 * If a rollback is possible, a generation fails when an unready instance has restarted this many
 * times.
 */
const maxCrashes = 3;
const maxHistory = 20;

type Outcome = Pick<DeploymentRecord, "state" | "message" | "lastWords">;

/**
 * Updates the service's deployment record. Call it after placement, because it uses the counts of
 * placed and unplaced slots.
 */
export function reviewDeployment(planning: Planning, staff: Staff): void {
  const { record, worker, fresh, stale, exits, spec } = staff;
  const deployment = worker.deployment?.value;
  if (deployment?.generation !== record.generation) return begin(planning, staff);
  const { state } = deployment;
  if (needsServingUpdate(staff, deployment)) return write(planning, staff, deployment);
  if (state === "succeeded" || state === "rolled-back") return;
  const halted = whyHalted(staff);
  if (state === "rolling" && halted !== deployment.halted) {
    return write(planning, staff, { ...deployment, halted, healthy: 0 });
  }
  if (halted !== undefined) return;
  const { healthyMs } = spec.update;
  const [failedExit] = failedExits(staff);
  const running = fresh.filter((placed) => isHealthy(planning, placed, healthyMs)).length;
  const healthy = running + exits.filter(({ succeeded }) => succeeded).length;
  const isSettled = running === fresh.length && stale.length + staff.underWay === 0;
  const isComplete = healthy > 0 && isSettled && !failedExit;
  if (isComplete) {
    const message =
      staff.unplaced > 0 ? `${staff.unplaced} of its instances could not be placed` : "";
    const isTakenBack = deployment.takesBack !== undefined;
    return write(planning, staff, {
      ...deployment,
      healthy,
      goodGeneration: record.generation,
      state: isTakenBack ? "rolled-back" : "succeeded",
      message: isTakenBack ? deployment.message : message,
      lastWords: isTakenBack ? deployment.lastWords : undefined,
    });
  }
  if (state !== "rolling") return;
  prefetchGoodRevision(planning, staff);
  if (failedExit) return fail(planning, staff, describeExit(worker.name, failedExit));
  const problem = staff.failure ?? crashing(staff) ?? late(planning, staff, healthy);
  if (problem !== undefined) return fail(planning, staff, problem);
  if (healthy > deployment.healthy) write(planning, staff, { ...deployment, healthy });
}

/** Whether the record has to be written only to update its `serving` field. */
function needsServingUpdate(staff: Staff, { state, serving }: DeploymentRecord): boolean {
  const next = servingGeneration(staff);
  // `--wait` takes any write of a failed deployment for a new failure, except while it waits for a stop.
  if (state === "failed" && next !== null) return false;
  return next !== serving && staff.failure === undefined;
}

/**
 * An instance that its agent has given up is visible to one plan only, because that plan stops it. The revision to
 * roll back to must already be known by then.
 */
function prefetchGoodRevision(planning: Planning, staff: Staff): void {
  const { name } = staff.worker;
  const good = goodGenerationOf(staff);
  if (good === undefined || planning.picture.revision(name, good) !== "unknown") return;
  planning.needs.add(keys.revision(name, good));
}

function whyHalted(staff: Staff): DeploymentRecord["halted"] {
  if (wantedCount(staff) === 0) return "stopped";
  return staff.isWaiting ? "waiting" : undefined;
}

function begin(planning: Planning, staff: Staff): void {
  const { worker, record } = staff;
  const before = worker.deployment?.value;
  const at = Math.floor(planning.now.wallMs);
  write(planning, staff, {
    generation: record.generation,
    state: "rolling",
    startedAt: at,
    progressAt: at,
    ...(before && !wasDown(staff) && { goodGeneration: goodOf(before) }),
    dependencies: dependencyGenerations(planning.picture, worker.name),
    healthy: 0,
    message: "",
    history: before ? historyAfter(before, at) : [],
  });
}

/** Whether all earlier instances had exited for good. A rollback would run them again, against their restart policy. */
function wasDown({ worker, record, fresh, stale }: Staff): boolean {
  const hasExit = [...worker.setbacks.values()].some(
    ({ value }) => value.final && !isCurrent(record, value.generation),
  );
  return hasExit && fresh.length === 0 && stale.every(({ state }) => state?.isDone);
}

function crashing({ fresh, record, worker }: Staff): string | undefined {
  if (goodGenerationOf({ worker, record }) === undefined) return undefined;
  const crashed = fresh.find(
    (placed) =>
      placed.state?.generation === record.generation &&
      placed.state.restarts >= maxCrashes &&
      !isReady(placed),
  );
  return crashed && `${describe(crashed)}, after ${crashed.state?.restarts} restarts`;
}

/**
 * Describes the failure if the progress deadline has passed. The deadline runs from when this
 * planner last saw the record change.
 */
function late(planning: Planning, staff: Staff, healthy: number): string | undefined {
  const { deployment } = staff.worker;
  if (!deployment) return undefined;
  const { deadlineMs } = staff.spec.update;
  const endsMs = deployment.seenMs + deadlineMs;
  if (endsMs > planning.now.ms) {
    planning.wakeAt(endsMs);
    return undefined;
  }
  const unready = staff.fresh.find((placed) => !isReady(placed));
  const [reason] = planning.reasons.get(staff.worker.name) ?? [];
  const why = unready ? describe(unready) : (reason ?? "");
  const counts = `${healthy} of ${wantedCount(staff)} instances are healthy`;
  return `no progress for ${Math.round(deadlineMs / 1000)} s, ${counts}${why && `; ${why}`}`;
}

function fail(planning: Planning, staff: Staff, problem: string): void {
  const { worker, record, spec } = staff;
  if (!worker.deployment) return;
  const lastWords = lastWordsIn(worker, record.generation);
  const deployment = { ...worker.deployment.value, lastWords };
  const good = goodGenerationOf(staff);
  if (!spec.update.rollBack || good === undefined) {
    return write(planning, staff, { ...deployment, state: "failed", message: problem });
  }
  const revision = planning.picture.revision(worker.name, good);
  if (revision === "unknown") return; // It has been requested, and another plan follows.
  if (revision === undefined) {
    const message = `${problem}; cannot roll back, because generation ${good} is no longer stored`;
    return write(planning, staff, { ...deployment, state: "failed", message });
  }
  rollBack(planning, staff, revision, {
    state: "failed",
    lastWords,
    message: `generation ${record.generation} has failed: ${problem}`,
  });
}

/**
 * Returns the generation to roll back to if the newest one fails, or undefined if there is none.
 */
function goodGenerationOf({ worker, record }: Pick<Staff, "worker" | "record">) {
  const deployment = worker.deployment?.value;
  if (deployment === undefined || deployment.takesBack !== undefined) return undefined;
  const { goodGeneration } = deployment;
  return goodGeneration === record.generation ? undefined : goodGeneration;
}

function rollBack(planning: Planning, staff: Staff, good: RevisionRecord, why: Outcome): void {
  const { worker, record } = staff;
  const kept = worker.deployment;
  if (!kept || !worker.record) return;
  const at = Math.floor(planning.now.wallMs);
  const generation = record.generation + 1;
  const spec = { ...good.spec, count: record.spec.count };
  const by = { changedAt: at, changedBy: "planner" };
  const next: WorkerRecord = { ...record, ...by, spec, generation, sameAs: good.generation };
  const reason = `rolled back to ${good.generation}: ${why.message}`;
  const revision: RevisionRecord = { spec, generation, at, by: "planner", reason };
  const deployment: DeploymentRecord = {
    generation,
    state: "rolling",
    startedAt: at,
    progressAt: at,
    healthy: 0,
    goodGeneration: good.generation,
    takesBack: record.generation,
    message: why.message,
    serving: servingGeneration(staff),
    lastWords: why.lastWords,
    history: historyAfter({ ...kept.value, ...why }, at),
  };
  const name = worker.name;
  const forgotten = generation - generationsKept;
  planning.act({
    conditions: [planning.unchanged(name), unchanged(staff)],
    changes: [
      { put: keys.worker(name), value: JSON.stringify(next) },
      { put: keys.revision(name, generation), value: JSON.stringify(revision) },
      { put: keys.deployment(name), value: JSON.stringify(deployment) },
      ...(forgotten > 0 ? [{ delete: keys.revision(name, forgotten) }] : []),
    ],
    event: {
      kind: "roll-back",
      worker: name,
      message: `${name} is rolling back to generation ${good.generation}: ${why.message}`,
    },
  });
}

function write(planning: Planning, staff: Staff, record: DeploymentRecord): void {
  const { name } = staff.worker;
  const { generation, state, message } = record;
  const progressAt = Math.floor(planning.now.wallMs);
  const serving = servingGeneration(staff);
  const value = JSON.stringify({ ...record, progressAt, serving } satisfies DeploymentRecord);
  const isNews = state !== "rolling" && state !== staff.worker.deployment?.value.state;
  const text = `Generation ${generation} of ${name} has ${state === "failed" ? "failed" : "succeeded"}`;
  planning.act({
    // The first condition prevents the record of a deleted worker from being recreated.
    conditions: [planning.unchanged(name), unchanged(staff)],
    changes: [{ put: keys.deployment(name), value }],
    ...(isNews && {
      event: {
        kind: "deployment",
        worker: name,
        message: `${text}${message && `: ${message}`}`,
      },
    }),
  });
}

function unchanged({ worker }: Staff): Condition {
  const entry = worker.deployment?.entry;
  if (!entry) return { missing: keys.deployment(worker.name) };
  return { key: entry.key, modRevision: entry.modRevision };
}

function goodOf({ state, generation, goodGeneration }: DeploymentRecord): number | undefined {
  return state === "succeeded" || state === "rolled-back" ? generation : goodGeneration;
}

function historyAfter(before: DeploymentRecord, at: number): DeploymentRecord["history"] {
  const { generation, message } = before;
  const state = before.state === "rolling" ? ("replaced" as const) : before.state;
  return [...before.history, { generation, state, at, message }].slice(-maxHistory);
}
