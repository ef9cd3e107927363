// Decides which specifications a deploy token may write. Agents run as root and can read every key,
// so a rule must refuse each value that would make an agent act outside the worker's app.

import { isDeepStrictEqual } from "node:util";
import type { InvalidField } from "../../shared/model/control-error.ts";
import { appOf } from "../../shared/model/names.ts";
import { portNames, portVariables, probeUrl, probeVariables } from "../../shared/model/ports.ts";
import { processNameOf, processSpecs } from "../../shared/model/processes.ts";
import type { Probe, WorkerSpec } from "../../shared/model/worker-spec.ts";

export interface RuleContext {
  readonly spec: WorkerSpec;
  /** The app's current workers. A token may keep and copy what an operator has set in them. */
  readonly granted: readonly WorkerSpec[];
  readonly mayUseCode: boolean;
}

/** Returns true, or the reason for the refusal. */
type Rule = (context: RuleContext, field: keyof WorkerSpec) => true | string;

/** The field affects only processes that run as the app's user, or files in the app's releases. */
const free: Rule = () => true;

const rules: Readonly<Record<keyof WorkerSpec, Rule>> = {
  name: free,
  kind: free,
  run: free,
  count: free,
  schedule: free,
  timeLimitMs: free,
  environment: free,
  secrets: ownKeys("secrets"),
  configuration: ownKeys("configuration"),
  artifact: ({ mayUseCode }) => mayUseCode || "must be code that was uploaded for this app",
  // `specOfRequest` keeps the directory inside the artifact.
  directory: unlessGranted((spec) => !!spec.artifact, "must be inside deployed code"),
  keep: free,
  keepTypes: free,
  discard: free,
  assets: free,
  dataOf: unlessGranted((spec) => areOwn(spec, [spec.dataOf ?? ""]), "must be in the same app"),
  buildCommand: free,
  buildTimeoutMs: free,
  releaseCommand: free,
  releaseTimeoutMs: free,
  backupCommand: free,
  dumpCommand: free,
  user: unlessGranted(() => false, "is always the app's own user"),
  isolated: ({ spec }) => spec.isolated || "must be true",
  ports: free,
  // write-rules.ts compares ports and domains with those of other apps.
  expose: unlessGranted(
    ({ expose: { port } = { port: 0 } }) => port >= 1024 && (port < 2377 || port > 2382),
    "must not use a port below 1024, or one of Portal's ports from 2377 to 2382",
  ),
  site: free,
  publish: unlessGranted(() => false, "would write keys that other programs trust"),
  stdin: free,
  ipc: free,
  resources: free,
  placement: unlessGranted(
    (spec) => areOwn(spec, spec.placement.apartFrom),
    "may list only workers of the same app in apartFrom",
  ),
  priority: unlessGranted((spec) => spec.priority <= 0, "must not be above 0"),
  dependsOn: unlessGranted((spec) => areOwn(spec, spec.dependsOn), "must be in the same app"),
  checks: (context) =>
    probesOf(context.spec).every((probe) => mayProbe(probe, context)) ||
    `must address an assigned port, with a path such as /health or with 127.0.0.1:\${PORT}`,
  restart: free,
  stop: free,
  update: free,
  logs: free,
  whenCutOff: free,
  // `findRefusedField` applies these rules to the specification of each process.
  processes: free,
  // write-rules.ts leaves the workers with this field to the planner.
  partOf: free,
};

export function findRefusedField(context: RuleContext): InvalidField | undefined {
  for (const field of Object.keys(rules) as (keyof WorkerSpec)[]) {
    const message = rules[field](context, field);
    if (message !== true) return { field, message };
  }
  for (const spec of processSpecs(context.spec)) {
    const refused = findRefusedField({ ...context, spec });
    if (refused) return { ...refused, field: `processes.${processNameOf(spec)}.${refused.field}` };
  }
  return undefined;
}

/** Whether a token may give the field this value only if an operator has set it in the app. */
export function needsGrant(spec: WorkerSpec, field: keyof WorkerSpec): boolean {
  return rules[field]({ spec, granted: [], mayUseCode: true }, field) !== true;
}

function unlessGranted(isSafe: (spec: WorkerSpec) => boolean, reason: string): Rule {
  return ({ spec, granted }, field) =>
    spec[field] === undefined ||
    isSafe(spec) ||
    granted.some((other) => isDeepStrictEqual(other[field], spec[field])) ||
    reason;
}

function ownKeys(field: "secrets" | "configuration"): Rule {
  return ({ spec, granted }) =>
    Object.values(spec[field]).every(
      (key) =>
        areOwn(spec, [/^secrets\/([^/]+)\//.exec(key)?.[1] ?? ""]) ||
        granted.some((other) => Object.values(other[field]).includes(key)),
    ) || `may name only keys under secrets/${spec.name}/`;
}

function areOwn({ name }: WorkerSpec, workers: readonly string[]): boolean {
  return workers.every((worker) => appOf(worker) === appOf(name));
}

function probesOf({ checks }: WorkerSpec): Probe[] {
  return [checks.start, checks.ready, checks.live].flatMap((check) => check?.probe ?? []);
}

function mayProbe(probe: Probe, { spec, granted }: RuleContext): boolean {
  if ("message" in probe || "command" in probe) return true;
  // A variable that the agent does not assign could hold any address, such as "80@example.com".
  const assigned = portVariables(Object.fromEntries(portNames(spec).map((name) => [name, 0])));
  if (!probeVariables(probe).every((name) => name in assigned || name === "PORTAL_SLOT"))
    return false;
  const target = "http" in probe ? probeUrl(probe.http) : "tcp" in probe ? probe.tcp : probe.grpc;
  return (
    /^(https?:\/\/)?(127\.0\.0\.1|localhost|\[::1\])?:\$\{PORT(_\w+)?\}(\/|$)/.test(target) ||
    granted.flatMap(probesOf).some((other) => isDeepStrictEqual(other, probe))
  );
}
