// The schema of a worker's specification, with its defaults.
//
// A new field must be optional and have no default, because planners of earlier releases ignore a
// worker whose specification has an unknown field. See "Adding a worker field" in CONTRIBUTING.md.

import { z } from "zod";
import { artifactSchema } from "./artifact.ts";
import { assetsSchema, discardSchema, isFileName, keepSchema } from "./kept-data.ts";
import { nameSchema } from "./names.ts";
import { exposeSchema, isProbeUrl, portsSchema, probeVariables, publishSchema } from "./ports.ts";
import { hasRequestSettings, requestSettingsFeature, siteSchema } from "./site.ts";
import { defaultUpdateOrder } from "./update-defaults.ts";

/**
 * Returns a string schema that also accepts numbers and booleans, such as `3000` and `true`, and
 * converts them.
 */
function scalar(maxLength: number) {
  const text = z.string().max(maxLength);
  const exact = z.number().refine((value) => Math.abs(value) <= Number.MAX_SAFE_INTEGER, {
    error: "is too large to be exact as a number: put it in quotes",
  });
  return z.union([text, exact, z.boolean()]).transform(String).pipe(text);
}

const count = z.number().int().min(0).max(10_000);
const milliseconds = z.number().int().min(0).max(86_400_000);
const labels = z.record(z.string().min(1).max(63), scalar(255));
export const variableSchema = z
  .string()
  .regex(/^[A-Za-z_][A-Za-z0-9_]*$/, "is not a valid environment variable name");
const headerName = z.string().regex(/^[\w!#$%&'*+.^`|~-]{1,256}$/, "is not a valid header name");
const headerValue = scalar(8192).refine((value) => /^[\t -~]*$/.test(value), {
  error: "must be one line of printable ASCII",
});
const keyText = z.string().min(1).max(1024);

/**
 * The program to run: a command with arguments, a shell command line, or a Node module that runs in
 * threads.
 */
export const runSchema = z.union([
  z.strictObject({
    command: z.array(scalar(131_072)).min(1).max(1024),
    /**
     * Runs a `node` command as several processes per instance, which share their ports. The
     * variable `numberAs` holds each one's index.
     */
    cluster: z
      .strictObject({
        processes: z.number().int().min(1).max(1024),
        numberAs: variableSchema.default("NODE_APP_INSTANCE"),
      })
      .optional(),
  }),
  z.strictObject({ shell: z.string().min(1).max(131_072) }),
  z.strictObject({
    /** Path of the module, relative to the worker's directory. */
    module: z.string().min(1).max(4096),
    arguments: z.array(scalar(131_072)).max(1024).default([]),
    threadCount: z.number().int().min(1).max(1024).default(1),
  }),
]);

/**
 * How to check an instance's health. With `message`, the worker reports its own readiness through
 * `portal-kv/worker`.
 */
export const probeSchema = z.union([
  z.strictObject({ message: z.literal("ready") }),
  z.strictObject({ command: z.array(scalar(131_072)).min(1).max(1024) }),
  /** By default, a status from 200 to 399 passes. A path addresses the instance's own port. */
  z.strictObject({
    http: z
      .string()
      .trim()
      .refine(
        isProbeUrl,
        `must be a URL, or a path such as /health; \${PORT} stands for the instance's port`,
      ),
    /** Request headers. They replace the default ones of the same name, including Host. */
    headers: z.record(headerName, headerValue).optional(),
    /** The only status that passes. */
    status: z.number().int().min(200).max(599).optional(),
  }),
  /** Passes if a connection to "host:port" succeeds. */
  z.strictObject({ tcp: z.string().min(1) }),
  /** Calls grpc.health.v1 at "host:port". An empty `service` checks the whole server. */
  z.strictObject({ grpc: z.string().min(1), service: z.string().default("") }),
]);

export const checkSchema = z.strictObject({
  probe: probeSchema,
  intervalMs: milliseconds.min(100).default(5_000),
  timeoutMs: milliseconds.min(10).default(2_000),
  /** Number of consecutive probe failures after which the check fails. */
  failures: z.number().int().min(1).max(1000).default(3),
});

export const checksSchema = z.strictObject({
  /**
   * Startup check. The other checks wait until it passes. The run fails if that takes longer than
   * `startTimeoutMs`.
   */
  start: checkSchema.optional(),
  startTimeoutMs: milliseconds.default(60_000),
  /** Readiness check. Without one, an instance is ready after it has run for one second. */
  ready: checkSchema.optional(),
  /** Liveness check. The instance is restarted when it fails. */
  live: checkSchema.optional(),
});

export const restartSchema = z.strictObject({
  policy: z.enum(["always", "on-failure", "never"]).optional(),
  /** Maximum number of restarts within `windowMs`, or in total for a job. Beyond that, it has failed. */
  attempts: z.number().int().min(0).max(1_000_000).default(10),
  windowMs: milliseconds.default(600_000),
  /** Delay before the first restart. It doubles after each restart, with 25% jitter. */
  minDelayMs: milliseconds.default(500),
  maxDelayMs: milliseconds.default(60_000),
});

export const stopSchema = z.strictObject({
  signal: z
    .enum(["SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP", "SIGUSR1", "SIGUSR2"])
    .default("SIGTERM"),
  /** Grace period, after which all remaining processes are killed. */
  timeoutMs: milliseconds.default(10_000),
  /**
   * Signals the whole process group at once. By default, a process is signalled after its parent
   * has exited.
   */
  wholeGroup: z.boolean().optional(),
  /** Longest wait for the traffic of `expose` and `publish` to end before the signal. Default 10 s. */
  drainMs: milliseconds.optional(),
  /** With `ipc` or `run.cluster`, the program receives this IPC message instead of the signal. */
  message: z.string().min(1).max(256).optional(),
});

export const scheduleSchema = z.strictObject({
  /** Cron expression with five fields, or six with seconds first. */
  cron: z.string().min(1).max(256),
  timeZone: z.string().max(64).default("UTC"),
  /** Policy for a run that is due while the previous one is still running. */
  overlap: z.enum(["skip", "allow", "replace"]).default("skip"),
  /** The latest missed run is started late if it is overdue by no more than this. */
  makeUpMs: milliseconds.default(3_600_000),
});

export const resourcesSchema = z.strictObject({
  /** Cores reserved on the machine for placement. 0.5 is half a core. */
  cpu: z.number().min(0).max(4096).default(0),
  memoryBytes: z.number().int().min(0).default(0),
  /**
   * Limits are enforced with cgroup v2 if the Agent has permission. Otherwise `cpuMax` is ignored,
   * and an instance that exceeds `memoryBytesMax` is restarted.
   */
  cpuMax: z.number().min(0.01).max(4096).optional(),
  memoryBytesMax: z.number().int().min(1_048_576).optional(),
});

export const placementSchema = z.strictObject({
  /** Restricts the worker to agents that have all of these labels. */
  labels: labels.default({}),
  strategy: z.enum(["spread", "pack"]).default("spread"),
  /**
   * Anti-affinity: never shares a machine with these workers. Listing the worker's own name allows
   * one instance per machine.
   */
  apartFrom: z.array(nameSchema).max(100).default([]),
});

export const updateSchema = z.strictObject({
  /** `start-first` runs the old and new instance at the same time, and needs capacity for both. */
  order: z.enum(["stop-first", "start-first"]).default(defaultUpdateOrder({})),
  maxParallel: z.number().int().min(1).max(1000).default(1),
  /** How long a new instance must stay ready before the next one is replaced. */
  healthyMs: milliseconds.default(5_000),
  /** The deployment fails after this long without progress. */
  deadlineMs: milliseconds.default(300_000),
  /** Whether a failed deployment is rolled back to the last successful generation. */
  rollBack: z.boolean().default(true),
  /** How long after its success a deployment is still rolled back if its instances crash. */
  rollBackWindowMs: milliseconds.optional(),
});

export const logsSchema = z.strictObject({
  maxBytes: z
    .number()
    .int()
    .min(4096)
    .default(10 * 1024 * 1024),
  /** Number of rotated files to keep in addition to the current one. */
  files: z.number().int().min(0).max(100).default(5),
  /**
   * Writes standard error to separate files with the same limits. The order between the two streams
   * is then lost.
   */
  stderrApart: z.boolean().optional(),
  /**
   * Prevents log lines from being copied to the store, both for failures and for reading after the
   * machine is lost.
   */
  localOnly: z.boolean().optional(),
});

const plainSpecSchema = z.strictObject({
  name: nameSchema,
  /** A `service` runs indefinitely. A `job` runs until it exits with code 0. */
  kind: z.enum(["service", "job"]).default("service"),
  run: runSchema,
  /** Number of instances. For a schedule, the number in each run. */
  count: count.default(1),
  schedule: scheduleSchema.optional(),
  /** A job's instance is stopped and fails this long after its first start. At most 21 days. */
  timeLimitMs: z.number().int().min(1).max(1_814_400_000).optional(),
  environment: z.record(variableSchema, scalar(131_072)).default({}),
  /**
   * Maps variables to keys in the store, which are read when an instance starts. The values are
   * never shown or logged.
   */
  secrets: z.record(variableSchema, keyText).default({}),
  /**
   * Maps variables to keys in the store. `portal-kv/worker` also notifies a running instance of
   * changes.
   */
  configuration: z.record(variableSchema, keyText).default({}),
  /** The worker's code. Agents unpack it, and `directory` is then relative to the release. */
  artifact: artifactSchema.optional(),
  directory: z.string().max(4096).optional(),
  /** Directories and files in the code that outlive releases. They pin the worker to one machine. */
  keep: keepSchema.optional(),
  /** Patterns of written files that a deploy may leave behind. */
  discard: discardSchema.optional(),
  /** Directories of static files that stay available for a day after their release is replaced. */
  assets: assetsSchema.optional(),
  /** Shares the kept directories and the machine of this other worker. */
  dataOf: nameSchema.optional(),
  /** A shell line that each agent runs once in a new release, before anything else uses it. */
  buildCommand: scalar(131_072).pipe(z.string().min(1)).optional(),
  buildTimeoutMs: milliseconds.min(1).optional(),
  /** A shell line that runs once in the cluster with a service's new code, before that code starts. */
  releaseCommand: scalar(131_072).pipe(z.string().min(1)).optional(),
  releaseTimeoutMs: milliseconds.min(1).optional(),
  /** A shell line that dumps a database into the kept data before each backup of the server. */
  backupCommand: scalar(131_072).pipe(z.string().min(1)).optional(),
  /** A shell line that prints a dump of the app's database, which streams into the backups. */
  dumpCommand: scalar(131_072).pipe(z.string().min(1)).optional(),
  /** OS user name or id to run as. The Agent must run as root. */
  user: scalar(64).optional(),
  /** Runs the worker only on agents with --isolate-apps. A deploy token always sets it. */
  isolated: z.boolean().optional(),
  ports: portsSchema.optional(),
  expose: exposeSchema.optional(),
  site: siteSchema.optional(),
  publish: publishSchema.optional(),
  /** With `open`, reading standard input blocks. By default, it returns end of file. */
  stdin: z.enum(["empty", "open"]).optional(),
  /** Gives a Node program an IPC channel, so that it has `process.send`. */
  ipc: z.boolean().optional(),
  resources: resourcesSchema.prefault({}),
  placement: placementSchema.prefault({}),
  /**
   * Workers with a higher priority are placed first, and preempt lower ones when capacity runs out.
   */
  priority: z.number().int().min(-1000).max(1000).default(0),
  /** Workers that must be ready (services) or have succeeded (jobs) before this one starts. */
  dependsOn: z.array(nameSchema).max(100).default([]),
  checks: checksSchema.prefault({}),
  restart: restartSchema.prefault({}),
  stop: stopSchema.prefault({}),
  update: updateSchema.prefault({}),
  logs: logsSchema.prefault({}),
  /**
   * The Agent's behaviour when it has lost contact with the cluster for so long that the slot may
   * be reassigned. `stop` guarantees at most one running copy. `run-on` prefers two copies to none.
   * cut-off-policy.ts derives the default.
   */
  whenCutOff: z.enum(["stop", "run-on"]).optional(),
});

const plain = plainSpecSchema.shape;

/**
 * The settings of one of an app's other processes. `processSpecs` adds the inherited ones and the
 * defaults. The rollback settings are missing, because those of the main worker apply to the app.
 */
export const processSchema = z.strictObject({
  run: runSchema,
  /** The default is `job` with a schedule, and `service` without one. */
  kind: plain.kind.unwrap().optional(),
  /** If omitted, an existing process keeps its count and a new one gets 1. */
  count: count.optional(),
  schedule: plain.schedule,
  timeLimitMs: plain.timeLimitMs,
  environment: plain.environment.unwrap().optional(),
  configuration: plain.configuration.unwrap().optional(),
  assets: plain.assets,
  ports: plain.ports,
  expose: plain.expose,
  site: plain.site,
  publish: plain.publish,
  stdin: plain.stdin,
  ipc: plain.ipc,
  resources: resourcesSchema.optional(),
  placement: placementSchema.optional(),
  priority: plain.priority.unwrap().optional(),
  dependsOn: plain.dependsOn.unwrap().optional(),
  checks: checksSchema.optional(),
  restart: restartSchema.optional(),
  stop: stopSchema.optional(),
  update: updateSchema
    .omit({ rollBack: true, rollBackWindowMs: true })
    .extend({ order: updateSchema.shape.order.unwrap().optional() })
    .optional(),
  logs: logsSchema.optional(),
  whenCutOff: plain.whenCutOff,
});

const maxProcesses = 32;

export const workerSpecSchema = plainSpecSchema.extend({
  /** Makes this worker the main worker of an app. Each entry runs as the worker APP.NAME. */
  processes: z
    .record(
      nameSchema.refine((name) => !name.includes("."), "must not contain a dot"),
      processSchema,
    )
    .refine((all) => Object.keys(all).length <= maxProcesses, {
      error: `must have at most ${maxProcesses} processes`,
    })
    .optional(),
  /**
   * The app from which the planner has derived this worker. It is in the specification so that
   * agents see it, and so that programs of earlier releases refuse to change the worker. They would
   * silently drop an unknown field of the record.
   */
  partOf: nameSchema.optional(),
});

export type ProcessSettings = z.output<typeof processSchema>;
/** A complete specification, with all defaults filled in. */
export type WorkerSpec = z.output<typeof workerSpecSchema>;
/** Complete except for `count`, which may be omitted to keep the current one. */
export type RequestedSpec = Omit<WorkerSpec, "count"> & { count?: number | undefined };
/** A specification as users write it, before defaults are applied. */
export type WorkerSpecInput = z.input<typeof workerSpecSchema>;
export type Probe = z.output<typeof probeSchema>;
export type Check = z.output<typeof checkSchema>;

/**
 * Fills in an omitted count with that of the `current` specification, or with 1 for a new worker.
 */
export function withCount(requested: RequestedSpec, current?: WorkerSpec): WorkerSpec {
  const { name, kind, run, count = current?.count ?? 1, ...others } = requested;
  return { name, kind, run, count, ...others };
}

/**
 * Returns the effective restart policy. The default is `always` for a service and `on-failure` for
 * a job.
 */
export function restartPolicy(spec: WorkerSpec): "always" | "on-failure" | "never" {
  return spec.restart.policy ?? (spec.kind === "service" ? "always" : "on-failure");
}

const maxSpecBytes = 512 * 1024;
const maxOrdersBytes = 64 * 1024 * 1024;

/**
 * Limits the space that one worker may take in the store. Each instance's order contains the whole
 * specification, and the planner holds all orders in memory. An oversized worker could therefore
 * halt planning for the whole cluster. Returns a description of the exceeded limit with a remedy,
 * or undefined if the worker fits. `bytes` is the size of its record.
 */
export function describeExcess(bytes: number, count: number): string | undefined {
  const hint = "keep large values in files, or in keys that `secrets` or `configuration` refer to";
  if (bytes > maxSpecBytes)
    return `it has ${bytes} bytes, but the limit is ${maxSpecBytes}; ${hint}`;
  if (bytes * count <= maxOrdersBytes) return undefined;
  return `${count} instances of ${bytes} bytes each exceed the limit of ${maxOrdersBytes} bytes; ${hint}`;
}

const httpProbeFeature = "probe.headers/status";
const keptFilesFeature = "keep.files";

/**
 * The fields that an agent must support. Agents list them as `features` in their record.
 * Agents of earlier releases drop the fields of a specification that they do not know. For some
 * fields they would then run the worker wrongly, so the planner uses only agents that list them.
 */
export const agentFeatures = [
  "artifact",
  "ports",
  "keep",
  "assets",
  "dataOf",
  "expose",
  "site",
  "publish",
  "timeLimitMs",
  "ipc",
  "stdin",
  "buildCommand",
  "releaseCommand",
  "partOf",
  requestSettingsFeature,
  httpProbeFeature,
  keptFilesFeature,
] as const satisfies readonly (
  | keyof WorkerSpec
  | typeof requestSettingsFeature
  | typeof httpProbeFeature
  | typeof keptFilesFeature
)[];

export function featuresOf(spec: WorkerSpec): string[] {
  // Earlier agents would take a probe's placeholders literally, or fail to read the order.
  const probes = [spec.checks.start, spec.checks.ready, spec.checks.live];
  const hasPlaceholder = probes.some((check) => check && probeVariables(check.probe).length > 0);
  const fields = agentFeatures.filter((field) => {
    if (field === "stdin") return spec.stdin === "open";
    if (field === requestSettingsFeature) return hasRequestSettings(spec.site);
    if (field === keptFilesFeature) return spec.keep?.some(isFileName);
    if (field === httpProbeFeature) {
      return probes.some((check) => check && ("headers" in check.probe || "status" in check.probe));
    }
    return spec[field] !== undefined || (field === "ports" && hasPlaceholder);
  });
  const needs = spec.site?.static ? [...fields, "caddy"] : fields;
  return spec.isolated ? [...needs, "isolation"] : needs;
}
