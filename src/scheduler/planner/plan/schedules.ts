// Plans scheduled workers. The record of decided runs is updated by compare-and-swap, so each run
// is started or skipped exactly once, even if the leader changes.

import { Cron } from "croner";
import { errorText } from "../../../base/error-text.ts";
import { keys } from "../../shared/model/keys.ts";
import { instanceId, releaseSlot } from "../../shared/model/names.ts";
import { isApp } from "../../shared/model/processes.ts";
import { isCurrent, type ScheduleRecord } from "../../shared/model/records.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import { putJson, unchangedKey } from "../../shared/store/store.ts";
import { type Allocation, agentOf, type WorkerState } from "../state/cluster-state.ts";
import { blockingDependency } from "./dependencies.ts";
import { pruneResults, unplacedSlots } from "./jobs.ts";
import type { PendingPlacement } from "./pending-placements.ts";
import type { PlanBuilder } from "./plan-builder.ts";
import { isUnstarted, type ReplicaSet, runOf } from "./replica-set.ts";

type Schedule = NonNullable<WorkerSpec["schedule"]>;

/** Maximum number of concurrent runs with `overlap: allow`. */
export const maxRuns = 100;
/** Maximum number of instances in those runs. It equals the largest `count`. */
const maxRunInstances = 10_000;
/** Longest time between checks of the wall clock, which may jump. */
const clockCheckMs = 10_000;
/** A record that is further in the future than this was written by a machine with a wrong clock. */
const maxAheadSeconds = 3_600;
/** A run may wait this long for a dependency, for example during its update, without an alert. */
const dependencyGraceMs = 60_000;

/** A schedule's cached next due time. Computing it takes most of a millisecond. */
interface CachedTimes {
  readonly cron: Cron;
  after: number;
  nextMs: number;
}

/** Cached times by schedule. A string is the error of an invalid schedule. */
const cachedTimes = new WeakMap<Schedule, CachedTimes | string>();

export function planSchedule(
  builder: PlanBuilder,
  replicaSet: ReplicaSet,
  schedule: Schedule,
): Iterable<PendingPlacement> {
  const { worker, record } = replicaSet;
  const runs = new Set(worker.schedule?.value.runs);
  const isOfRun = ({ slot }: { readonly slot: string }) => runs.has(runOf(slot));
  pruneResults(builder, replicaSet, (result) => isOfRun(result) || result.slot === releaseSlot);
  // Once an app has been deployed, a failed run must not try again with the previous code.
  const isInApp = isApp(record.spec) || record.spec.partOf !== undefined;
  const isIdle = (one: Allocation) => isBlocked(one) || (isInApp && one.state?.phase === "backoff");
  for (const allocation of [...replicaSet.fresh, ...replicaSet.stale]) {
    if (record.stopped) builder.stop(allocation, "the worker is stopped");
    else if (!isOfRun(allocation)) builder.stop(allocation, "a later run replaces it");
    else if (isIdle(allocation) && !isCurrent(record, allocation.order?.value.generation)) {
      // The run has no process, and the change may be its remedy. It is placed again afterwards.
      builder.stop(allocation, `generation ${record.generation} replaces it`);
    }
  }
  if (record.stopped) {
    // Delete the record, so that runs that are due while the worker is stopped are not made up
    // later.
    if (worker.schedule) builder.deleteEntry(worker.schedule.entry);
    return [];
  }
  const misses = describeMisses(worker);
  if (misses) builder.addReason(worker.name, `${misses}.`);
  decide(builder, replicaSet, schedule);
  return replicaSet.isWaiting ? [] : pendingPlacementsOf(replicaSet, runs);
}

/** Whether the agent cannot start the instance, for example because a secret is missing. */
function isBlocked({ state }: Allocation): boolean {
  return state?.isBlocked === true && isUnstarted(state);
}

/** Returns how many runs of a worker may have instances at a time. */
export function maxRunsOf({ schedule, count }: Pick<WorkerSpec, "schedule" | "count">): number {
  if (schedule?.overlap !== "allow") return 1;
  return Math.min(maxRuns, Math.floor(maxRunInstances / count));
}

/** Lists the due times of the runs that were started and still lack a result for some slot. */
export function activeRuns(worker: WorkerState, count: number): number[] {
  const done = new Set([...worker.results.values()].map(({ slot }) => slot));
  return (worker.schedule?.value.runs ?? []).filter((run) => {
    for (const slot of slotsOfRun(run, count)) if (!done.has(slot)) return true;
    return false;
  });
}

/**
 * Yields the slots of the active runs that have no result yet. The record can hold more runs than
 * `maxRunsOf` allows, after a change of the worker or from an earlier release. Those wait their turn.
 */
export function* unfinishedSlots(worker: WorkerState, spec: WorkerSpec): Generator<string> {
  const done = new Set([...worker.results.values()].map(({ slot }) => slot));
  for (const run of new Set(activeRuns(worker, spec.count).slice(0, maxRunsOf(spec)))) {
    for (const slot of slotsOfRun(run, spec.count)) if (!done.has(slot)) yield slot;
  }
}

export function* slotsOfRun(run: number, count: number): Generator<string> {
  for (let i = 0; i < count; i++) yield `at-${run}${i === 0 ? "" : `-${i}`}`;
}

/** Starts or skips the run that is due, and removes finished runs from the record. */
function decide(builder: PlanBuilder, replicaSet: ReplicaSet, schedule: Schedule): void {
  const { worker, record } = replicaSet;
  const { wallMs, ms } = builder.now;
  const nowSeconds = Math.floor(wallMs / 1000);
  const stored = worker.schedule;
  const { generation } = record;
  const isNew = stored?.value.generation !== generation;
  if (!stored || isNew || stored.value.decidedUntil > nowSeconds + maxAheadSeconds) {
    const runs = stored?.value.runs ?? [];
    // A new generation does not end a run that blocks the others.
    const earlier = stored?.value.misses;
    const misses = runs.length > 0 && earlier?.cause !== "dependency" ? earlier : undefined;
    write(builder, replicaSet, { generation, decidedUntil: nowSeconds, runs, misses });
    return;
  }
  const { decidedUntil, misses: before } = stored.value;
  // A run that is due during a release command is admitted, so that a rollback does not lose it.
  const isWaiting = replicaSet.isWaiting && !!blockingDependency(builder.cluster, worker);
  const times = timesOf(schedule, (isWaiting ? before?.until : undefined) ?? decidedUntil);
  if (typeof times === "string") {
    builder.addReason(worker.name, `The schedule "${schedule.cron}" is invalid: ${times}.`);
    return;
  }
  const { count } = record.spec;
  const runs = activeRuns(worker, count);
  const hasFinished = runs.length < stored.value.runs.length;
  const horizonMs = isWaiting ? wallMs - dependencyGraceMs - 1 : wallMs;
  builder.wakeAt(ms + Math.min(clockCheckMs, Math.max(1, times.nextMs - horizonMs)));
  if (times.nextMs <= horizonMs && isWaiting) {
    // The run is counted but stays undecided, so that it is made up once the dependency is met.
    const until = lastDue(times, horizonMs);
    const misses = { count: (before?.count ?? 0) + 1, cause: "dependency" as const, until };
    const why = blockingDependency(builder.cluster, worker)?.text;
    const message = `The run due at ${iso(until * 1000)} has not started: ${why}`;
    write(builder, replicaSet, { generation, decidedUntil, runs, misses }, message);
  } else if (times.nextMs <= horizonMs) {
    const due = lastDue(times, horizonMs);
    const { next, cause, what } = admitRun({ worker, due, runs, nowSeconds, schedule, count });
    const earlier = hasFinished ? 0 : (before?.count ?? 0);
    const isCounted = earlier > 0 && before?.until === due;
    const misses = cause && { count: earlier + (isCounted ? 0 : 1), cause };
    const sentences = [
      times.nextMs < due * 1000 &&
        `The runs due from ${iso(times.nextMs)} until before ${iso(due * 1000)} were missed`,
      what && `The run due at ${iso(due * 1000)} ${what}`,
    ];
    const message = sentences.filter(Boolean).join(". ") || undefined;
    write(builder, replicaSet, { generation, decidedUntil: due, runs: next, misses }, message);
  } else if (hasFinished) {
    const misses = before?.cause === "dependency" ? before : undefined;
    write(builder, replicaSet, { generation, decidedUntil, runs, misses });
  }
}

/** Returns the second of the latest run that was due by `atMs`. */
function lastDue({ cron, nextMs }: CachedTimes, atMs: number): number {
  // Search backwards from the next second, to include a run that is due in the current second.
  const [last] = cron.previousRuns(1, new Date((Math.floor(atMs / 1000) + 1) * 1000));
  return Math.floor((last?.getTime() ?? nextMs) / 1000);
}

interface Admission {
  /** The new list of runs. */
  readonly next: readonly number[];
  /** Present if the due run does not start, or if it cuts the previous one short. */
  readonly cause?: NonNullable<ScheduleRecord["misses"]>["cause"];
  /** Describes that for the event. */
  readonly what?: string;
}

/** Applies the overlap and make-up rules to a due run. */
function admitRun(now: {
  readonly worker: WorkerState;
  readonly due: number;
  readonly runs: readonly number[];
  readonly nowSeconds: number;
  readonly schedule: Schedule;
  readonly count: number;
}): Admission {
  const { worker, due, runs, nowSeconds, schedule } = now;
  // A user has requested a run in the same second.
  if (runs.includes(due)) return { next: runs };
  if ((nowSeconds - due) * 1000 > schedule.makeUpMs) {
    return { next: runs, cause: "late", what: "was missed, and it is too late to start it" };
  }
  if (runs.length === 0) return { next: [due] };
  switch (schedule.overlap) {
    case "skip":
      return {
        next: runs,
        cause: "overlap",
        what: `is left out: the previous run ${describeUnstarted(worker, runs[0]) ?? "is still active"}`,
      };
    case "replace":
      return { next: [due], cause: "replaced", what: "replaces the previous run" };
    case "allow":
      if (runs.length < maxRunsOf(now)) return { next: [...runs, due] };
      return {
        next: runs,
        cause: "overlap",
        what: `is left out: ${runs.length} runs are still active`,
      };
  }
}

/** Describes the most recent runs if they did not take place or finish, with the remedy. */
export function describeMisses(worker: WorkerState): string | undefined {
  const { name, schedule } = worker;
  if (!schedule?.value.misses) return undefined;
  const { misses, runs } = schedule.value;
  const last = misses.count === 1 ? "The last run was" : `The last ${misses.count} runs were`;
  switch (misses.cause) {
    case "overlap": {
      const state =
        describeUnstarted(worker, runs[0]) ??
        "is still active. Stopping and starting the worker ends that run, and timeLimitMs ends later ones that hang";
      return `${last} skipped, because ${instanceId(name, `at-${runs[0]}`)} ${state}`;
    }
    case "dependency":
      return `${last} not started, because a dependency was not met`;
    case "late":
      return `${last} missed by more than schedule.makeUpMs. \`portal worker run ${name}\` starts one now`;
    case "replaced":
      return `${last} stopped unfinished, because the next one was due`;
  }
}

/** Says what an unfinished run waits for. Returns undefined if any of its instances has started. */
export function describeUnstarted(
  worker: WorkerState,
  run: number | undefined,
): string | undefined {
  const placed = [...worker.slots.values()].filter(({ slot }) => runOf(slot) === run);
  const [first] = placed;
  if (!first) return "is waiting to be placed on an agent";
  if (placed.some(({ state }) => state && !isUnstarted(state))) return undefined;
  if (!first.state) return `is on agent ${agentOf(first)}, which does not report its state`;
  return `has not started${first.state.message && ` (${first.state.message})`}`;
}

function iso(ms: number): string {
  return new Date(ms).toISOString();
}

function pendingPlacementsOf(
  replicaSet: ReplicaSet,
  runs: ReadonlySet<number>,
): Iterable<PendingPlacement> {
  const { worker, spec } = replicaSet;
  // With `overlap: replace`, the previous run must stop before the new one starts.
  const isReplacing = spec.schedule?.overlap === "replace";
  const others = [...worker.slots.values()].some(({ slot }) => !runs.has(runOf(slot)));
  return isReplacing && others ? [] : unplacedSlots(replicaSet, unfinishedSlots(worker, spec));
}

function write(
  builder: PlanBuilder,
  { worker }: ReplicaSet,
  record: Omit<ScheduleRecord, "runs"> & { readonly runs: readonly number[] },
  message?: string,
): void {
  const { name } = worker;
  const key = keys.schedule(name);
  const entry = worker.schedule?.entry;
  // A run that hangs for a day would otherwise cause an alert for every run that it blocks.
  const count = record.misses?.count ?? 1;
  const inRow = count > 1 ? ` (${count} in a row)` : "";
  const alert =
    message !== undefined && /^10*$/.test(String(count))
      ? builder.alert({
          kind: "schedule-missed",
          worker: name,
          message: `${name}: ${message}${inRow}`,
        })
      : [];
  builder.addAction({
    conditions: [builder.unchanged(name), unchangedKey(key, entry)],
    changes: [putJson(key, record), ...alert],
    ...(message !== undefined && { event: { kind: "schedule", worker: name, message } }),
  });
}

/**
 * Returns the first due time after `after`, which is in seconds. Returns an error message if the
 * schedule is invalid.
 */
function timesOf(schedule: Schedule, after: number): CachedTimes | string {
  let times = cachedTimes.get(schedule);
  if (times === undefined || (typeof times === "object" && times.after !== after)) {
    try {
      const cron =
        times?.cron ?? new Cron(schedule.cron, { timezone: schedule.timeZone, paused: true });
      const next = cron.nextRun(new Date(after * 1000));
      times = { cron, after, nextMs: next?.getTime() ?? Number.POSITIVE_INFINITY };
    } catch (error) {
      times = errorText(error);
    }
    cachedTimes.set(schedule, times);
  }
  return times;
}
