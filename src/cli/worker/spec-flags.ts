// Converts the flags that add-spec-flags.ts declares to a worker's specification. Fields that have no
// flag can be set in a file for `portal worker apply`.

import { UsageError } from "../../base/operation-error.ts";
import { resolveKeepingLinks } from "../../io/disk/directory-access.ts";
import type { CreateRequest } from "../../scheduler/commands/api/worker-requests.ts";
import type { WorkerSpec, WorkerSpecInput } from "../../scheduler/shared/model/worker-spec.ts";

export type Pairs = Readonly<Record<string, string>>;

export interface SpecFlags {
  readonly count?: number;
  readonly module?: boolean;
  readonly threads?: number;
  readonly shell?: boolean;
  readonly job?: boolean;
  readonly schedule?: string;
  readonly timeZone?: string;
  readonly overlap?: "skip" | "allow" | "replace";
  readonly timeLimit?: number;
  readonly cwd?: string;
  readonly keep?: readonly string[];
  readonly discard?: readonly string[];
  readonly assets?: readonly string[];
  readonly runAs?: string;
  readonly build?: string;
  readonly release?: string;
  readonly env?: Pairs;
  readonly envFile?: readonly string[];
  readonly secret?: Pairs;
  readonly config?: Pairs;
  readonly label?: Pairs;
  readonly cpu?: number;
  readonly cpuMax?: number;
  readonly memory?: number;
  readonly memoryMax?: number;
  readonly apart?: boolean;
  readonly dependsOn?: readonly string[];
  readonly priority?: number;
  readonly restart?: "always" | "on-failure" | "never";
  readonly port?: { readonly host?: string; readonly port: number };
  readonly domain?: readonly string[];
  readonly site?: boolean;
  readonly assignPorts?: readonly string[];
  readonly publish?: readonly string[];
  readonly drainTimeout?: number;
  readonly check?: string;
  readonly checkHeader?: Pairs;
  readonly checkStatus?: number;
  readonly rollBackWindow?: number;
  readonly readyHttp?: string;
  readonly readyTcp?: string;
  readonly readyMessage?: boolean;
  readonly liveHttp?: string;
  readonly stopTimeout?: number;
  readonly stopWholeGroup?: boolean;
  readonly stderrApart?: boolean;
  readonly update?: "stop-first" | "start-first";
  readonly maxParallel?: number;
}

/** Requires an entry for every field of `Group`, so that a new field does not compile until it has a flag or `noFlag`. */
type EveryField<Group> = Readonly<Record<keyof NonNullable<Group>, unknown>>;

/** Marks a field that has no flag. It can be set in a worker file, or with `portal worker set NAME field=value`. */
const noFlag = undefined;

/**
 * Builds the request for `portal worker create`. If `isLocal` is set, the cluster is on this
 * machine, so the working directory defaults to the current one.
 */
export function requestOfFlags(
  name: string,
  words: readonly string[],
  flags: SpecFlags,
  env: Readonly<Record<string, string | undefined>>,
  isLocal: boolean,
): CreateRequest {
  const here = isLocal && { cwd: "." };
  const settings = settingsOfFlags(name, { ...here, ...flags }, env);
  return { name, run: runOf(words, flags), ...(flags.site && { site: {} }), ...settings };
}

/** Returns only the fields of the specification that the flags set. */
export function settingsOfFlags(
  name: string,
  flags: SpecFlags,
  env: Readonly<Record<string, string | undefined>>,
): object {
  const { readyHttp = flags.check, readyTcp, readyMessage, liveHttp, schedule, apart } = flags;
  const httpOptions = httpOptionsOf(flags);
  const ready = readyHttp
    ? { http: readyHttp, ...httpOptions }
    : readyTcp
      ? { tcp: readyTcp }
      : readyMessage && { message: "ready" as const };
  const request: EveryField<Omit<WorkerSpec, "name" | "run">> = {
    kind: flags.job || schedule !== undefined ? "job" : undefined,
    count: flags.count,
    schedule:
      schedule &&
      group<"schedule">({
        cron: schedule,
        timeZone: flags.timeZone,
        overlap: flags.overlap,
        makeUpMs: noFlag,
      }),
    timeLimitMs: flags.timeLimit,
    artifact: noFlag,
    directory: flags.cwd && resolveKeepingLinks(flags.cwd, env.PWD),
    buildCommand: flags.build,
    buildTimeoutMs: noFlag,
    releaseCommand: flags.release,
    releaseTimeoutMs: noFlag,
    backupCommand: noFlag,
    dumpCommand: noFlag,
    user: flags.runAs,
    keep: flags.keep,
    keepTypes: noFlag,
    discard: flags.discard,
    assets: flags.assets,
    dataOf: noFlag,
    isolated: noFlag,
    stdin: noFlag,
    ipc: noFlag,
    environment: flags.env && withInheritedValues(flags.env, env),
    secrets: flags.secret,
    configuration: flags.config,
    ports: flags.assignPorts,
    expose: group<"expose">({ port: flags.port?.port, host: flags.port?.host, to: noFlag }),
    site: group<"site">({
      domains: flags.domain,
      sticky: noFlag,
      redirects: noFlag,
      compress: noFlag,
      static: noFlag,
      fallback: noFlag,
      trustedProxies: noFlag,
      responseTimeoutMs: noFlag,
      streamRequests: noFlag,
    }),
    publish: group<"publish">({ to: flags.publish, name: noFlag, port: noFlag, metadata: noFlag }),
    resources: group<"resources">({
      cpu: flags.cpu,
      cpuMax: flags.cpuMax,
      memoryBytes: flags.memory,
      memoryBytesMax: flags.memoryMax,
    }),
    placement: group<"placement">({
      labels: flags.label,
      strategy: noFlag,
      apartFrom: apart ? [name] : undefined,
    }),
    dependsOn: flags.dependsOn,
    priority: flags.priority,
    restart: group<"restart">({
      policy: flags.restart,
      attempts: noFlag,
      windowMs: noFlag,
      minDelayMs: noFlag,
      maxDelayMs: noFlag,
    }),
    checks: group<"checks">({
      start: noFlag,
      startTimeoutMs: noFlag,
      ready: ready && { probe: ready },
      live: liveHttp && { probe: { http: liveHttp, ...httpOptions } },
    }),
    stop: group<"stop">({
      signal: noFlag,
      timeoutMs: flags.stopTimeout,
      wholeGroup: flags.stopWholeGroup,
      drainMs: flags.drainTimeout,
      message: noFlag,
    }),
    logs: group<"logs">({
      maxBytes: noFlag,
      files: noFlag,
      stderrApart: flags.stderrApart,
      localOnly: noFlag,
    }),
    update: group<"update">({
      order: flags.update,
      maxParallel: flags.maxParallel,
      healthyMs: noFlag,
      deadlineMs: noFlag,
      rollBack: noFlag,
      rollBackWindowMs: flags.rollBackWindow,
    }),
    whenCutOff: noFlag,
    processes: noFlag,
    partOf: noFlag,
  };
  return defined(request) ?? {};
}

function httpOptionsOf(flags: SpecFlags) {
  const options = defined({ headers: flags.checkHeader, status: flags.checkStatus });
  if (!options || flags.check || flags.readyHttp || flags.liveHttp) return options;
  throw new UsageError(
    "--check-header and --check-status require --check, --ready-http or --live-http",
    "e.g. --check /health --check-status 200",
  );
}

export function runOf(words: readonly string[], flags: SpecFlags): WorkerSpecInput["run"] {
  const [first, ...rest] = words;
  if (first === undefined) {
    throw new UsageError(
      "the command to run is missing",
      "portal worker create demo -- node server.js",
    );
  }
  if (flags.threads !== undefined && !flags.module) {
    throw new UsageError("--threads requires --module", "use --count to run several processes");
  }
  if (flags.shell) return { shell: words.join(" ") };
  if (!flags.module) return { command: [...words] };
  return { module: first, arguments: rest, threadCount: flags.threads ?? 1 };
}

/** Fills in the value of each `-e NAME` from the current environment. */
function withInheritedValues(
  pairs: Pairs,
  env: Readonly<Record<string, string | undefined>>,
): Pairs {
  const values = Object.entries(pairs).map(([name, value]) => {
    if (value !== "\0") return [name, value];
    const own = env[name];
    if (own === undefined)
      throw new UsageError(`--env ${name}: the variable is not set in the current environment`);
    return [name, own];
  });
  return Object.fromEntries(values);
}

function group<Name extends keyof WorkerSpec>(fields: EveryField<WorkerSpec[Name]>) {
  return defined(fields);
}

function defined(
  fields: Readonly<Record<string, unknown>>,
): Readonly<Record<string, unknown>> | undefined {
  const entries = Object.entries(fields).filter(
    ([, value]) => value !== undefined && value !== false,
  );
  return entries.length === 0 ? undefined : Object.fromEntries(entries);
}
