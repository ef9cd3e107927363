// Converts a validated request into a worker specification. Resolves field aliases, and applies the
// checks that a schema cannot express.

import type { z } from "zod";
import { errorText } from "../../../base/error-text.ts";
import { findPortProblem, sharedAddress } from "../../shared/changes/check-ports.ts";
import { ControlError } from "../../shared/model/control-error.ts";
import { appOf, isName, isOneOffName } from "../../shared/model/names.ts";
import { isApp, processNameOf, processSpecs } from "../../shared/model/processes.ts";
import { idleRun } from "../../shared/model/site.ts";
import { variableFields } from "../../shared/model/spec-edits.ts";
import { type SpecOrigin, updateOf } from "../../shared/model/update-defaults.ts";
import type { RequestedSpec, WorkerSpec } from "../../shared/model/worker-spec.ts";
import type { createRequestSchema } from "../api/worker-requests.ts";
import { nextRunAt } from "../view/schedule-view.ts";

type CheckedRequest = z.output<typeof createRequestSchema>;

/**
 * Returns the specification that a request describes. `name` is the worker being changed, if any.
 * Throws a ControlError that names the invalid field.
 */
export function specOfRequest(
  request: CheckedRequest,
  name?: string,
  origin: SpecOrigin = isApp(request) ? "app" : "file",
): RequestedSpec {
  const { taskName, threadCount, ...rest } = request;
  const names = new Set([name, rest.name, taskName].filter((one) => one !== undefined));
  const [found, other] = names;
  if (found === undefined)
    throw invalidField("name", "is missing (it may also be called taskName)");
  if (other !== undefined) throw invalidField("name", `is both "${found}" and "${other}"`);
  const { run = rest.site?.static?.["/"] ? idleRun : undefined } = rest;
  if (!run) throw invalidField("run", "is missing");
  const spec = {
    ...rest,
    name: found,
    run: withThreads(run, threadCount),
    update: updateOf(request, origin),
  };
  checkSpec(spec);
  if (isApp(spec)) checkProcesses(spec);
  return spec;
}

function checkSpec(spec: RequestedSpec): void {
  checkConsistency(spec);
  const problem = findPortProblem(spec);
  if (problem) throw invalidField(problem.field, problem.message);
  checkDirectory(spec);
}

function checkProcesses(main: RequestedSpec): void {
  if (appOf(main.name) !== main.name) {
    throw invalidField("name", "must not contain a dot, because the worker has `processes`");
  }
  const specs = processSpecs(main);
  const awaited = specs.find(({ name }) => main.dependsOn.includes(name));
  if (awaited) {
    throw invalidField("dependsOn", `cannot name ${awaited.name}, which starts after this worker`);
  }
  for (const [index, spec] of specs.entries()) {
    try {
      checkSpec(spec);
      checkProcess(spec, main, specs.slice(0, index));
    } catch (error) {
      const invalid = error instanceof ControlError ? error.fields?.[0] : undefined;
      if (!invalid) throw error;
      const path = ["processes", processNameOf(spec), invalid.field];
      throw invalidField(path.filter(Boolean).join("."), invalid.message);
    }
  }
}

function checkProcess(spec: WorkerSpec, main: RequestedSpec, others: readonly WorkerSpec[]): void {
  if (!isName(spec.name) || isOneOffName(spec.name)) {
    throw invalidField("", `"${spec.name}" cannot be the name of a worker; choose a shorter one`);
  }
  const own = main.processes?.[processNameOf(spec)];
  for (const field of ["environment", "configuration"] as const) {
    for (const variable of Object.keys(own?.[field] ?? {})) {
      const other = variableFields.find((it) => it !== field && Object.hasOwn(spec[it], variable));
      if (other) throw invalidField(`${field}.${variable}`, `is also in the app's ${other}`);
    }
  }
  for (const other of [main, ...others]) {
    const address = sharedAddress(spec, other);
    if (address) throw invalidField("", `uses ${address}, which ${other.name} uses too`);
  }
}

function withThreads(run: WorkerSpec["run"], threadCount: number | undefined): WorkerSpec["run"] {
  if (threadCount === undefined) return run;
  if ("module" in run) return { ...run, threadCount };
  throw invalidField(
    "threadCount",
    "applies only to workers with run.module; use `count` for the number of processes",
  );
}

function checkConsistency(spec: RequestedSpec): void {
  const { name, kind, run, schedule, dependsOn } = spec;
  if ("cluster" in run && run.cluster && run.command.length < 2) {
    throw invalidField("run.cluster", "requires a command such as [node, server.js]");
  }
  for (const field of [
    "keep",
    "keepTypes",
    "discard",
    "assets",
    "dataOf",
    "buildCommand",
    "releaseCommand",
  ] as const) {
    if (!spec[field] || spec.artifact) continue;
    throw invalidField(field, "applies only to code from `portal worker deploy`");
  }
  if (spec.releaseCommand && kind === "job" && !isApp(spec)) {
    throw invalidField("releaseCommand", "applies only to services");
  }
  if (spec.backupCommand && !spec.keep?.length && !spec.dataOf)
    throw invalidField("backupCommand", "needs a directory in `keep` to write its dump to");
  // One dump for each app limits the time that a deploy token can add to a backup.
  if (spec.dumpCommand && appOf(name) !== name)
    throw invalidField("dumpCommand", `applies only to the app's main worker, ${appOf(name)}`);
  if (dependsOn.includes(name)) throw invalidField("dependsOn", "a worker cannot depend on itself");
  if (spec.timeLimitMs !== undefined && kind !== "job") {
    throw invalidField("timeLimitMs", "applies only to jobs and schedules");
  }
  if (!schedule) return;
  if (kind === "service") {
    throw invalidField("kind", 'must be "job" for a worker with a schedule');
  }
  checkSchedule(schedule);
}

function checkDirectory({ artifact, directory = "" }: RequestedSpec): void {
  if (!artifact || !/^([/\\]|[A-Za-z]:)|(^|[/\\])\.\.([/\\]|$)/.test(directory)) return;
  throw invalidField("directory", "must be a relative path inside the artifact");
}

function checkSchedule(schedule: NonNullable<WorkerSpec["schedule"]>): void {
  // The expression is tried in UTC first, so that a later failure can only come from the time zone.
  try {
    nextRunAt({ ...schedule, timeZone: "UTC" }, Date.now());
  } catch (error) {
    throw invalidField("schedule.cron", errorText(error).replace(/^CronPattern: /, ""));
  }
  let next: number | undefined;
  try {
    next = nextRunAt(schedule, Date.now());
  } catch {
    throw invalidField(
      "schedule.timeZone",
      `"${schedule.timeZone}" is not a time zone; use a name such as "Europe/Berlin"`,
    );
  }
  if (next === undefined)
    throw invalidField("schedule.cron", `"${schedule.cron}" matches no future time`);
}

function invalidField(field: string, message: string): ControlError {
  return new ControlError("invalid", `The worker is invalid: ${field}: ${message}`, {
    fields: [{ field, message }],
  });
}
