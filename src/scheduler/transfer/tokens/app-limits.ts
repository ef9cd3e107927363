// Bounds the work that a deploy token can give the planner and the agents, which all apps share.
// Each limit applies to the sum over the app's workers, so that splitting a worker gains nothing.
// Stopped workers count too, so that starting one is never refused.

import { CronPattern } from "croner";
import { maxRunsOf } from "../../planner/plan/schedules.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { appOf } from "../../shared/model/names.ts";
import { processSpecs } from "../../shared/model/processes.ts";
import type { WorkerRecord } from "../../shared/model/records.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";

interface Limit {
  readonly max: number;
  readonly unit: string;
  readonly remedy: string;
  readonly of: (record: WorkerRecord) => number;
}

/** A command check starts a process, which costs the agent far more than a request. */
const commandCheckWeight = 20;

const limits: readonly Limit[] = [
  { max: 100, unit: "workers", remedy: "delete a worker", of: () => 1 },
  {
    max: 1_000,
    unit: "instances",
    remedy: "lower `count`, or avoid `schedule.overlap: allow`, which counts up to 100 runs",
    of: ({ spec }) => instancesOf(spec),
  },
  {
    max: 600,
    unit: "scheduled starts in one minute",
    remedy: "lower `count`, or run the schedule less often",
    of: ({ spec }) => (spec.schedule ? spec.count * runsPerMinute(spec.schedule.cron) : 0),
  },
  {
    max: 6_000,
    unit: "possible restarts per minute",
    remedy: "raise `restart.minDelayMs`, or lower `restart.attempts`",
    of: ({ spec }) => instancesOf(spec) * restartsPerMinute(spec),
  },
  {
    max: 1_000,
    unit: `checks per second, with a command counting as ${commandCheckWeight}`,
    remedy: "raise the `intervalMs` of its checks",
    of: ({ spec }) => instancesOf(spec) * checksPerSecond(spec),
  },
  {
    max: 2_000,
    unit: "variables from `secrets` and `configuration`",
    remedy: "remove some, or combine them in one key",
    of: ({ spec }) => Object.keys(spec.secrets).length + Object.keys(spec.configuration).length,
  },
  {
    max: 16 * 1024 * 1024,
    unit: "bytes of specifications, counting a copy for each instance and at least 16",
    remedy: "keep large values in files",
    // The minimum accounts for the record itself and for its history.
    of: ({ spec, exclude }) =>
      Buffer.byteLength(JSON.stringify([spec, exclude])) * Math.max(16, instancesOf(spec)),
  },
];

/**
 * Throws a ControlError if writing `record` takes its app beyond a limit. An operator or an earlier
 * release may have exceeded a limit, so a change that does not add to it is always allowed.
 */
export function requireAppLimits(record: WorkerRecord, ofApp: readonly WorkerRecord[]): void {
  const { name } = record.spec;
  const before = withProcesses(ofApp);
  const after = withProcesses([...ofApp.filter(({ spec }) => spec.name !== name), record]);
  for (const { max, unit, remedy, of } of limits) {
    const total = sumOf(after, of);
    if (total <= max || total <= sumOf(before, of)) continue;
    const text = `Cannot write "${name}": the app ${appOf(name)} would have ${total} ${unit}, but the limit for a deploy token is ${max}`;
    throw new ControlError("forbidden", text, { hint: `${remedy}, or do this on the server` });
  }
}

/**
 * Adds the records that the planner may yet write for the listed processes. Such a process gets
 * either its listed count or its present one, so the larger of the two counts.
 */
function withProcesses(records: readonly WorkerRecord[]): WorkerRecord[] {
  const counts = new Map(records.map(({ spec }) => [spec.name, spec.count]));
  const derived = records.flatMap((main) =>
    processSpecs(main.spec).map((spec) => {
      const count = Math.max(spec.count, counts.get(spec.name) ?? 0);
      return { ...main, exclude: undefined, spec: { ...spec, count } };
    }),
  );
  return [...records, ...derived];
}

/** A worker with several possible records counts with the most expensive one. */
function sumOf(records: readonly WorkerRecord[], of: Limit["of"]): number {
  const costs = new Map<string, number>();
  for (const record of records) {
    const { name } = record.spec;
    costs.set(name, Math.max(costs.get(name) ?? 0, of(record)));
  }
  return Math.round([...costs.values()].reduce((sum, cost) => sum + cost, 0));
}

function instancesOf(spec: WorkerSpec): number {
  return spec.count * maxRunsOf(spec);
}

/** Even without a delay, a restart is assumed to take 100 ms. */
function restartsPerMinute({
  restart: { attempts, windowMs, minDelayMs, maxDelayMs },
}: WorkerSpec) {
  return 60_000 / Math.max(100, Math.min(minDelayMs, maxDelayMs), windowMs / (attempts || 1));
}

function checksPerSecond({ checks: { start, ready, live } }: WorkerSpec): number {
  return [start, ready, live].reduce((sum, check) => {
    if (!check || "message" in check.probe) return sum;
    return sum + (("command" in check.probe ? commandCheckWeight : 1) * 1000) / check.intervalMs;
  }, 0);
}

/** Counts the runs in a minute that the expression matches. */
function runsPerMinute(cron: string): number {
  try {
    return new CronPattern(cron).second.filter(Boolean).length;
  } catch {
    // A date runs once, and an invalid expression never.
    return 1;
  }
}
