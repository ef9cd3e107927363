// Runs by the clock. Which runs were decided upon lies in the store, and is only changed where it is as it was read:
// so each is begun once or left out, whoever plans, and however often the planner changes in between.

import { Cron } from "croner";
import { errorText } from "../../base/error-text.ts";
import { keys } from "../model/keys.ts";
import type { ScheduleRecord } from "../model/records.ts";
import type { WorkerSpec } from "../model/worker-spec.ts";
import { forgetResults } from "./jobs.ts";
import type { Planning } from "./planning.ts";
import { runOf, type Staff } from "./staff.ts";
import type { Vacancy } from "./vacancies.ts";

type Schedule = NonNullable<WorkerSpec["schedule"]>;

/** With `allow`: more than these are not begun beside each other. */
const maxRuns = 100;
/** The wall clock may jump: it is looked at so often at least. */
const lookMs = 10_000;
/** A record from further ahead was written by a clock that was wrong. */
const aheadMaxSeconds = 3_600;

/** What a schedule was last asked: working out a time takes the better part of a millisecond. */
interface Known {
  readonly cron: Cron;
  after: number;
  nextMs: number;
}

/** A text says what is wrong with it. */
const known = new WeakMap<Schedule, Known | string>();

export function reviewSchedule(planning: Planning, staff: Staff, schedule: Schedule): Vacancy[] {
  const { worker, record } = staff;
  const runs = new Set(worker.schedule?.value.runs);
  const isOfRun = ({ slot }: { readonly slot: string }) => runs.has(runOf(slot));
  forgetResults(planning, staff, isOfRun);
  for (const placed of [...staff.fresh, ...staff.stale]) {
    if (record.stopped) planning.stop(placed, "the worker is stopped");
    else if (!isOfRun(placed)) planning.stop(placed, "a later run takes its place");
  }
  if (record.stopped) {
    // What is due meanwhile is not missed: it is not wanted.
    const entry = worker.schedule?.entry;
    if (entry) {
      const { key, modRevision } = entry;
      planning.act({ conditions: [{ key, modRevision }], changes: [{ delete: key }] });
    }
    return [];
  }
  decide(planning, staff, schedule);
  return staff.isWaiting ? [] : vacanciesOf(staff, runs);
}

function slotsOf({ spec }: Staff, run: number): string[] {
  return Array.from({ length: spec.count }, (_, i) => `at-${run}${i === 0 ? "" : `-${i}`}`);
}

/** Begins or leaves out what is due, and crosses off what is over. */
function decide(planning: Planning, staff: Staff, schedule: Schedule): void {
  const { worker, record } = staff;
  const { wallMs, ms } = planning.now;
  const nowSeconds = Math.floor(wallMs / 1000);
  const kept = worker.schedule;
  const { generation } = record;
  const isNew = kept?.value.generation !== generation;
  if (!kept || isNew || kept.value.decidedUntil > nowSeconds + aheadMaxSeconds) {
    const runs = kept?.value.runs ?? [];
    write(planning, staff, { generation, decidedUntil: nowSeconds, runs });
    return;
  }
  const { decidedUntil } = kept.value;
  const times = timesOf(schedule, decidedUntil);
  if (typeof times === "string") {
    planning.say(worker.name, `The schedule "${schedule.cron}" makes no sense: ${times}.`);
    return;
  }
  const runs = kept.value.runs.filter((run) => !isOver(staff, run));
  // Runs that are due while a dependency is unmet count as missed, so only the latest one is made up afterwards.
  const nextMs = staff.isWaiting ? Number.POSITIVE_INFINITY : times.nextMs;
  planning.wakeAt(ms + Math.min(lookMs, Math.max(1, nextMs - wallMs)));
  if (nextMs <= wallMs) {
    // The last one before the next second: what is due this very second counts.
    const [last] = times.cron.previousRuns(1, new Date((nowSeconds + 1) * 1000));
    const due = Math.floor((last?.getTime() ?? times.nextMs) / 1000);
    const { next, message } = begin({ due, runs, nowSeconds, schedule });
    write(planning, staff, { generation, decidedUntil: due, runs: next }, message);
  } else if (runs.length < kept.value.runs.length) {
    write(planning, staff, { generation, decidedUntil, runs });
  }
}

/** Which runs there are when this one is due, and what there is to say about it. */
function begin(now: {
  readonly due: number;
  readonly runs: readonly number[];
  readonly nowSeconds: number;
  readonly schedule: Schedule;
}): { readonly next: readonly number[]; readonly message: string | undefined } {
  const { due, runs, nowSeconds, schedule } = now;
  const name = `The run of ${new Date(due * 1000).toISOString()}`;
  if ((nowSeconds - due) * 1000 > schedule.makeUpMs) {
    return { next: runs, message: `${name} was missed, and is too late to be made up for` };
  }
  if (runs.length === 0) return { next: [due], message: undefined };
  switch (schedule.overlap) {
    case "skip":
      return { next: runs, message: `${name} is left out: the one before is still going` };
    case "replace":
      return { next: [due], message: `${name} takes the place of the one before` };
    case "allow":
      if (runs.length < maxRuns) return { next: [...runs, due], message: undefined };
      return { next: runs, message: `${name} is left out: ${runs.length} are still going` };
  }
}

function isOver(staff: Staff, run: number): boolean {
  const done = new Set([...staff.worker.results.values()].map(({ slot }) => slot));
  return slotsOf(staff, run).every((slot) => done.has(slot));
}

function vacanciesOf(staff: Staff, runs: ReadonlySet<number>): Vacancy[] {
  const { worker, record, spec } = staff;
  // Whoever is replaced ends first.
  const isReplacing = spec.schedule?.overlap === "replace";
  const others = [...worker.slots.values()].some(({ slot }) => !runs.has(runOf(slot)));
  if (isReplacing && others) return [];
  const done = new Set([...worker.results.values()].map(({ slot }) => slot));
  const vacancies: Vacancy[] = [];
  for (const run of runs) {
    for (const slot of slotsOf(staff, run)) {
      const placed = worker.slots.get(slot);
      if (done.has(slot) || placed?.claim || placed?.order) continue;
      const resultKey = keys.result(worker.name, slot, record.generation);
      vacancies.push({ staff, slot, resultKey });
    }
  }
  return vacancies;
}

function write(
  planning: Planning,
  { worker }: Staff,
  record: Omit<ScheduleRecord, "runs"> & { readonly runs: readonly number[] },
  message?: string,
): void {
  const { name } = worker;
  const key = keys.schedule(name);
  const entry = worker.schedule?.entry;
  planning.act({
    conditions: [
      planning.unchanged(name),
      entry ? { key, modRevision: entry.modRevision } : { missing: key },
    ],
    changes: [{ put: key, value: JSON.stringify(record) }],
    ...(message !== undefined && { event: { kind: "schedule", worker: name, message } }),
  });
}

/** When it is due next after `after`, in seconds. A text: why it makes no sense. */
function timesOf(schedule: Schedule, after: number): Known | string {
  let times = known.get(schedule);
  if (times === undefined || (typeof times === "object" && times.after !== after)) {
    try {
      const cron =
        times?.cron ?? new Cron(schedule.cron, { timezone: schedule.timeZone, paused: true });
      const next = cron.nextRun(new Date(after * 1000));
      times = { cron, after, nextMs: next?.getTime() ?? Number.POSITIVE_INFINITY };
    } catch (error) {
      times = errorText(error);
    }
    known.set(schedule, times);
  }
  return times;
}
