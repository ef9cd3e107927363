// The schema of a worker's specification, with its defaults.
//
// A new field must be optional and have no default, because planners of earlier releases ignore a
// worker whose specification has an unknown field. See "Adding a worker field" in CONTRIBUTING.md.
//
// The descriptions appear in the manual, in editors and in the OpenAPI document. If other code
// chooses a field's default, the description ends with a sentence that starts with "Default:".

import { z } from "zod";
import { artifactSchema } from "./artifact.ts";
import { milliseconds, scalar, withoutDefault } from "./field-types.ts";
import {
  assetsSchema,
  discardSchema,
  isFileName,
  keepSchema,
  keepTypesSchema,
} from "./kept-data.ts";
import { nameSchema } from "./names.ts";
import { exposeSchema, portsSchema, probeVariables, publishSchema } from "./ports.ts";
import { placementSchema, resourcesSchema, scheduleSchema } from "./scheduling.ts";
import { hasRequestSettings, requestSettingsFeature, siteSchema } from "./site.ts";
import {
  type checkSchema,
  checksSchema,
  logsSchema,
  type probeSchema,
  restartSchema,
  stopSchema,
  updateSchema,
} from "./supervision.ts";

const count = z.number().int().min(0).max(10_000);
export const variableSchema = z
  .string()
  .regex(/^[A-Za-z_][A-Za-z0-9_]*$/, "is not a valid environment variable name");
const keyText = z.string().min(1).max(1024);

export const runSchema = z.union([
  z.strictObject({
    command: z
      .array(scalar(131_072))
      .min(1)
      .max(1024)
      .describe("A program and its arguments. No shell interprets them."),
    cluster: z
      .strictObject({
        processes: z
          .number()
          .int()
          .min(1)
          .max(1024)
          .describe("The number of Node processes in each instance."),
        numberAs: variableSchema
          .default("NODE_APP_INSTANCE")
          .describe("The variable in which each process finds its index."),
      })
      .optional()
      .describe(
        "Runs a `node` command as several processes in each instance, which share their ports.",
      ),
  }),
  z.strictObject({
    shell: z.string().min(1).max(131_072).describe("A command line that a shell runs."),
  }),
  z.strictObject({
    module: z
      .string()
      .min(1)
      .max(4096)
      .describe("A Node module that runs in threads. Its path is relative to `directory`."),
    arguments: z
      .array(scalar(131_072))
      .max(1024)
      .default([])
      .describe("The command-line arguments of `module`."),
    threadCount: z
      .number()
      .int()
      .min(1)
      .max(1024)
      .default(1)
      .describe("The number of threads that run `module` in each instance."),
  }),
]);

const plainSpecSchema = z.strictObject({
  name: nameSchema.describe(
    "Identifies the worker. It has up to 63 letters, digits, `.`, `_` and `-`, with a letter or digit at both ends.",
  ),
  kind: z
    .enum(["service", "job"])
    .default("service")
    .describe("A `service` runs indefinitely. A `job` runs until it exits with 0."),
  run: runSchema.describe(
    "The program, as exactly one of `command`, `shell` and `module`. Only a static site omits it.",
  ),
  count: count
    .default(1)
    .describe("The number of instances. With a schedule, it is the number in each run."),
  schedule: scheduleSchema
    .optional()
    .describe("Starts a run at fixed times. The worker's `kind` must be `job`."),
  timeLimitMs: z
    .number()
    .int()
    .min(1)
    .max(1_814_400_000)
    .optional()
    .describe(
      "A job's instance is stopped and fails this long after its first start. The maximum is 21 days.",
    ),
  environment: z
    .record(variableSchema, scalar(131_072))
    .default({})
    .describe("Variables for the program. Numbers and booleans are converted to text."),
  secrets: z
    .record(variableSchema, keyText)
    .default({})
    .describe(
      "Maps variables to keys in the store, which are read when an instance starts. The values are not displayed.",
    ),
  configuration: z
    .record(variableSchema, keyText)
    .default({})
    .describe(
      "Maps variables to keys in the store. A running program can watch them with `portal-kv/worker`.",
    ),
  artifact: artifactSchema
    .optional()
    .describe("The archive of code that agents unpack into a release."),
  directory: z
    .string()
    .max(4096)
    .optional()
    .describe(
      "The working directory. With deployed code, it is relative to the release. Each start follows a symbolic link again. Default: the release, or else the agent's working directory.",
    ),
  keep: keepSchema
    .optional()
    .describe(
      "Directories and files that survive deploys, relative to the top of the code. They pin the worker to one machine.",
    ),
  keepTypes: keepTypesSchema
    .optional()
    .describe(
      "Says whether kept paths are files or directories. Otherwise the code or the name decides. A path that has data keeps its type.",
    ),
  discard: discardSchema
    .optional()
    .describe("Patterns of written files that a deploy may leave behind, such as `reports/*.csv`."),
  assets: assetsSchema
    .optional()
    .describe(
      "Directories whose previous files stay available for a day after a deploy, relative to the top of the code. Default: the common build directories for a site.",
    ),
  dataOf: nameSchema
    .optional()
    .describe("Another worker whose kept data and machine this one shares."),
  buildCommand: scalar(131_072)
    .pipe(z.string().min(1))
    .optional()
    .describe(
      "A shell line that each agent runs once in new code, before anything else uses that code.",
    ),
  buildTimeoutMs: milliseconds
    .min(1)
    .optional()
    .describe("The build fails if it takes longer than this. Default: `1800000`."),
  releaseCommand: scalar(131_072)
    .pipe(z.string().min(1))
    .optional()
    .describe(
      "A shell line that runs once in the cluster before a service's new code starts, for example to migrate a database.",
    ),
  releaseTimeoutMs: milliseconds
    .min(1)
    .optional()
    .describe("The release command fails if it takes longer than this. Default: `600000`."),
  backupCommand: scalar(131_072)
    .pipe(z.string().min(1))
    .optional()
    .describe(
      "A shell line that dumps a database into the kept data before each backup of the server.",
    ),
  dumpCommand: scalar(131_072)
    .pipe(z.string().min(1))
    .optional()
    .describe(
      "A shell line that prints a dump of a database, which streams into the backups. Only an app's main worker can have one.",
    ),
  user: scalar(64)
    .optional()
    .describe(
      "The name or id of the system user that runs the program. The agent must run as root, and its `--isolate-apps` and `--workers-as` override this field. Default: the agent's user.",
    ),
  isolated: z
    .boolean()
    .optional()
    .describe(
      "Runs the worker only on agents with `--isolate-apps`. A deploy token sets it. Default: `false`.",
    ),
  ports: portsSchema
    .optional()
    .describe(
      "Names the free ports that each instance gets. With `[http, admin]`, they are in the variables `PORT_HTTP` and `PORT_ADMIN`, and the first is also in `PORT`. Default: `[http]` with `site`, `expose` or `publish`.",
    ),
  expose: exposeSchema
    .optional()
    .describe(
      "A stable address. Every agent listens on it, and forwards connections to the ready instances.",
    ),
  site: siteSchema
    .optional()
    .describe(
      "Forwards traffic as HTTP requests, and serves it under domains. With `expose`, `site: {}` gives the stable address a site's headers, sessions and updates.",
    ),
  publish: publishSchema
    .optional()
    .describe("Lists the ready instances in the keys where other programs discover services."),
  stdin: z
    .enum(["empty", "open"])
    .optional()
    .describe(
      "With `open`, reading standard input blocks instead of returning end of file. Default: `empty`.",
    ),
  ipc: z
    .boolean()
    .optional()
    .describe(
      "Gives a Node program an IPC channel, so that it has `process.send`. Default: `false`.",
    ),
  resources: resourcesSchema
    .prefault({})
    .describe(
      "The reservations and limits of each instance. Builds, release commands, dumps and `portal run` have no limit.",
    ),
  placement: placementSchema.prefault({}).describe("Decides which agents run the instances."),
  priority: z
    .number()
    .int()
    .min(-1000)
    .max(1000)
    .default(0)
    .describe(
      "A worker with a higher priority is placed first, and evicts lower ones if no agent has capacity.",
    ),
  dependsOn: z
    .array(nameSchema)
    .max(100)
    .default([])
    .describe(
      "Services that must be ready, and jobs that must have succeeded, before this worker starts.",
    ),
  checks: checksSchema
    .prefault({})
    .describe("Health checks, which decide when an instance is ready and when it is restarted."),
  restart: restartSchema
    .prefault({})
    .describe("Decides whether and when an agent restarts a process that has exited."),
  stop: stopSchema.prefault({}).describe("Decides how an instance's processes are asked to exit."),
  update: updateSchema.prefault({}).describe("Decides how instances are replaced after a change."),
  logs: logsSchema.prefault({}).describe("Decides how each instance's output is kept."),
  whenCutOff: z
    .enum(["stop", "run-on"])
    .optional()
    .describe(
      "What an instance does while its agent has no contact with the cluster. `stop` ends it before a replacement can start, and `run-on` keeps it running beside the replacement. Default: `stop`, but a `start-first` service with `site`, `expose` or `publish` keeps serving, and so does a site with `keep`.",
    ),
});

const plain = plainSpecSchema.shape;

/**
 * The settings of one of an app's other processes. `processSpecs` adds the inherited ones and the
 * defaults. The rollback settings are missing, because those of the main worker apply to the app.
 */
export const processSchema = z.strictObject({
  run: plain.run,
  kind: plain.kind
    .unwrap()
    .optional()
    .describe(
      "A `service` runs indefinitely. A `job` runs until it exits with 0. Default: `job` with a schedule, and otherwise `service`.",
    ),
  count: count
    .optional()
    .describe("The number of instances. Default: the current count, or 1 for a new process."),
  schedule: plain.schedule,
  timeLimitMs: plain.timeLimitMs,
  environment: withoutDefault(plain.environment),
  configuration: withoutDefault(plain.configuration),
  assets: plain.assets,
  ports: plain.ports,
  expose: plain.expose,
  site: plain.site,
  publish: plain.publish,
  stdin: plain.stdin,
  ipc: plain.ipc,
  resources: withoutDefault(plain.resources),
  placement: withoutDefault(plain.placement),
  priority: withoutDefault(plain.priority),
  dependsOn: withoutDefault(plain.dependsOn),
  checks: withoutDefault(plain.checks),
  restart: withoutDefault(plain.restart),
  stop: withoutDefault(plain.stop),
  update: updateSchema
    .omit({ rollBack: true, rollBackWindowMs: true })
    .extend({ order: withoutDefault(updateSchema.shape.order) })
    .optional()
    .meta({ ...plain.update.meta() }),
  logs: withoutDefault(plain.logs),
  whenCutOff: plain.whenCutOff,
});

const maxProcesses = 32;

export const workerSpecSchema = plainSpecSchema.extend({
  processes: z
    .record(
      nameSchema.refine((name) => !name.includes("."), "must not contain a dot"),
      processSchema,
    )
    .refine((all) => Object.keys(all).length <= maxProcesses, {
      error: `must have at most ${maxProcesses} processes`,
    })
    .optional()
    .describe(
      "Makes this worker the main worker of an app. Each of up to 32 entries runs as the worker `APP.NAME`, and neither name may contain a dot.",
    ),
  /**
   * This is in the specification so that agents see it, and so that programs of earlier releases
   * refuse to change the worker. They would silently drop an unknown field of the record.
   */
  partOf: nameSchema
    .optional()
    .describe("The app to which this process belongs. Only the planner sets it."),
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
  "keepTypes",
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
