// What somebody wants to run: the JSON that people write, checked and with its defaults filled in. Nothing here
// says where it runs or how it fares. A new field is optional and has no default: planners of an earlier version keep their
// hands off a specification with a field that they do not know.

import { z } from "zod";
import { nameSchema } from "./names.ts";

/** A text, for which YAML's and JSON's `3000` and `true` will do. */
function scalar(maxLength: number) {
  const text = z.string().max(maxLength);
  const exact = z.number().refine((value) => Math.abs(value) <= Number.MAX_SAFE_INTEGER, {
    error: "has more digits than a number keeps: put it in quotes",
  });
  return z.union([text, exact, z.boolean()]).transform(String).pipe(text);
}

const count = z.number().int().min(0).max(10_000);
const milliseconds = z.number().int().min(0).max(86_400_000);
const labels = z.record(z.string().min(1).max(63), scalar(255));
const variable = z
  .string()
  .regex(/^[A-Za-z_][A-Za-z0-9_]*$/, "not the name of an environment variable");
const keyText = z.string().min(1).max(1024);

/** What is executed: a program with its arguments, a line for the shell, or a Node module as threads of one process. */
export const runSchema = z.union([
  z.strictObject({
    command: z.array(scalar(131_072)).min(1).max(1024),
    /** For `node ...`: each instance is so many processes that share their ports, and find their number in `numberAs`. */
    cluster: z
      .strictObject({
        processes: z.number().int().min(1).max(1024),
        numberAs: variable.default("NODE_APP_INSTANCE"),
      })
      .optional(),
  }),
  z.strictObject({ shell: z.string().min(1).max(131_072) }),
  z.strictObject({
    /** Resolved against the worker's directory. */
    module: z.string().min(1).max(4096),
    arguments: z.array(scalar(131_072)).max(1024).default([]),
    threadCount: z.number().int().min(1).max(1024).default(1),
  }),
]);

/** How to find out whether an instance is well. `message`: it says "ready" itself, by `portal-kv/worker`. */
export const probeSchema = z.union([
  z.strictObject({ message: z.literal("ready") }),
  z.strictObject({ command: z.array(scalar(131_072)).min(1).max(1024) }),
  /** Good is a status from 200 to 399. */
  z.strictObject({ http: z.string().url() }),
  /** "host:port" */
  z.strictObject({ tcp: z.string().min(1) }),
  /** grpc.health.v1 at "host:port", for a service or for the whole server. */
  z.strictObject({ grpc: z.string().min(1), service: z.string().default("") }),
]);

export const checkSchema = z.strictObject({
  probe: probeSchema,
  intervalMs: milliseconds.min(100).default(5_000),
  timeoutMs: milliseconds.min(10).default(2_000),
  /** So many failures in a row make it bad. */
  failures: z.number().int().min(1).max(1000).default(3),
});

export const checksSchema = z.strictObject({
  /** Until it holds, `live` is not asked; within `startTimeoutMs`, or the instance counts as failed. */
  start: checkSchema.optional(),
  startTimeoutMs: milliseconds.default(60_000),
  /** Whether it can take work now. Without it, an instance is ready when it has run for a second. */
  ready: checkSchema.optional(),
  /** When it fails the instance is restarted. */
  live: checkSchema.optional(),
});

export const restartSchema = z.strictObject({
  policy: z.enum(["always", "on-failure", "never"]).optional(),
  /** More restarts than this within `windowMs`: it has failed. */
  attempts: z.number().int().min(0).max(1_000_000).default(10),
  windowMs: milliseconds.default(600_000),
  /** Doubled from one restart to the next, with a quarter of chance. */
  minDelayMs: milliseconds.default(500),
  maxDelayMs: milliseconds.default(60_000),
});

export const stopSchema = z.strictObject({
  signal: z
    .enum(["SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP", "SIGUSR1", "SIGUSR2"])
    .default("SIGTERM"),
  /** Then all its processes are killed. */
  timeoutMs: milliseconds.default(10_000),
  /** The whole process group gets the signal at once. Otherwise a process gets it when its parent has ended. */
  wholeGroup: z.boolean().optional(),
});

export const scheduleSchema = z.strictObject({
  /** Five fields, or six with seconds in front. */
  cron: z.string().min(1).max(256),
  timeZone: z.string().max(64).default("UTC"),
  /** When a run is due while the last one is still going. */
  overlap: z.enum(["skip", "allow", "replace"]).default("skip"),
  /** Of the runs that were missed while nobody planned, the last one is made up for if it is no later than this. */
  makeUpMs: milliseconds.default(3_600_000),
});

export const resourcesSchema = z.strictObject({
  /** Set aside on the machine when a place is looked for; 0.5 is half a core. */
  cpu: z.number().min(0).max(4096).default(0),
  memoryBytes: z.number().int().min(0).default(0),
  /** Enforced by cgroup v2 where the Agent may; a worker over its memory is restarted otherwise. */
  cpuMax: z.number().min(0.01).max(4096).optional(),
  memoryBytesMax: z.number().int().min(1_048_576).optional(),
});

export const placementSchema = z.strictObject({
  /** Only on agents that carry all of these. */
  labels: labels.default({}),
  strategy: z.enum(["spread", "pack"]).default("spread"),
  /** Never on a machine with an instance of one of these workers; its own name: one of it a machine. */
  apartFrom: z.array(nameSchema).max(100).default([]),
});

export const updateSchema = z.strictObject({
  /** `start-first` needs room for one more, and lets an old and a new one run at a time. */
  order: z.enum(["stop-first", "start-first"]).default("stop-first"),
  maxParallel: z.number().int().min(1).max(1000).default(1),
  /** A new instance has to stay ready for so long before the next is replaced. */
  healthyMs: milliseconds.default(5_000),
  /** After so long without progress it has failed. */
  deadlineMs: milliseconds.default(300_000),
  /** A deployment that fails goes back to the last one that succeeded. */
  rollBack: z.boolean().default(true),
});

export const logsSchema = z.strictObject({
  maxBytes: z
    .number()
    .int()
    .min(4096)
    .default(10 * 1024 * 1024),
  /** Old files that are kept beside the current one. */
  files: z.number().int().min(0).max(100).default(5),
  /** Standard error has files of its own, with the same limits. The order between the two streams is lost then. */
  stderrApart: z.boolean().optional(),
  /** No last lines are copied into the store, neither at a failure nor for the time after the machine is lost. */
  localOnly: z.boolean().optional(),
});

export const workerSpecSchema = z.strictObject({
  name: nameSchema,
  /** A `service` is to run for ever; a `job` until it ends with 0. */
  kind: z.enum(["service", "job"]).default("service"),
  run: runSchema,
  /** How many instances; for a schedule, of each run. */
  count: count.default(1),
  schedule: scheduleSchema.optional(),
  environment: z.record(variable, scalar(131_072)).default({}),
  /** Variable -> key of the store whose value it gets when an instance starts. Not shown, not logged. */
  secrets: z.record(variable, keyText).default({}),
  /** Variable -> key; `portal-kv/worker` also tells of changes while it runs. */
  configuration: z.record(variable, keyText).default({}),
  directory: z.string().max(4096).optional(),
  /** A user name or id; the Agent must run as root. */
  user: scalar(64).optional(),
  resources: resourcesSchema.prefault({}),
  placement: placementSchema.prefault({}),
  /** Higher ones get a place first, and take it from lower ones when there is none left. */
  priority: z.number().int().min(-1000).max(1000).default(0),
  /** Starts when so many instances of these as are wanted are ready, or these jobs are done. */
  dependsOn: z.array(nameSchema).max(100).default([]),
  checks: checksSchema.prefault({}),
  restart: restartSchema.prefault({}),
  stop: stopSchema.prefault({}),
  update: updateSchema.prefault({}),
  logs: logsSchema.prefault({}),
  /**
   * What an Agent does that hears nothing of the cluster for so long that others may take its work over. `stop`:
   * never two at a time. `run-on`: rather two than none.
   */
  whenCutOff: z.enum(["stop", "run-on"]).default("stop"),
});

/** Complete, with all defaults. */
export type WorkerSpec = z.output<typeof workerSpecSchema>;
/** Complete except for `count`, which may be omitted to keep the current one. */
export type RequestedSpec = Omit<WorkerSpec, "count"> & { count?: number | undefined };
/** As people write it. */
export type WorkerSpecInput = z.input<typeof workerSpecSchema>;
export type Probe = z.output<typeof probeSchema>;
export type Check = z.output<typeof checkSchema>;

/** Fills in an omitted count with that of the `current` specification, or with 1 for a new worker. */
export function withCount(requested: RequestedSpec, current?: WorkerSpec): WorkerSpec {
  const { name, kind, run, count = current?.count ?? 1, ...others } = requested;
  return { name, kind, run, count, ...others };
}

/** What the restart policy is when none is given: a service always, a job until it succeeds. */
export function restartPolicy(spec: WorkerSpec): "always" | "on-failure" | "never" {
  return spec.restart.policy ?? (spec.kind === "service" ? "always" : "on-failure");
}
