// The fields of a specification that decide how instances are checked, restarted, stopped, updated
// and logged. The rules at the top of worker-spec.ts apply to them.

import { z } from "zod";
import { milliseconds, scalar } from "./field-types.ts";
import { isProbeUrl } from "./ports.ts";
import { defaultUpdateOrder } from "./update-defaults.ts";

const headerName = z.string().regex(/^[\w!#$%&'*+.^`|~-]{1,256}$/, "is not a valid header name");
const headerValue = scalar(8192).refine((value) => /^[\t -~]*$/.test(value), {
  error: "must be one line of printable ASCII",
});

export const probeSchema = z.union([
  z.strictObject({
    message: z.literal("ready").describe("Passes once the program has reported that it is ready."),
  }),
  z.strictObject({
    command: z
      .array(scalar(131_072))
      .min(1)
      .max(1024)
      .describe("A program and its arguments. The probe passes if it exits with 0."),
  }),
  z.strictObject({
    http: z
      .string()
      .trim()
      .refine(
        isProbeUrl,
        `must be a URL, or a path such as /health; \${PORT} stands for the instance's port`,
      )
      .describe(
        "A URL to request with GET. A path such as `/health` addresses the instance's own port.",
      ),
    headers: z
      .record(headerName, headerValue)
      .optional()
      .describe(
        "Request headers for `http`. They replace the default ones of the same name, including `Host`.",
      ),
    status: z
      .number()
      .int()
      .min(200)
      .max(599)
      .optional()
      .describe("The only status with which `http` passes. Default: any from 200 to 399."),
  }),
  z.strictObject({
    tcp: z
      .string()
      .min(1)
      .describe("An address as `host:port`. The probe passes if a connection succeeds."),
  }),
  z.strictObject({
    grpc: z
      .string()
      .min(1)
      .describe(
        "An address as `host:port`. The probe passes if its gRPC health status is `SERVING`.",
      ),
    service: z
      .string()
      .default("")
      .describe("The service whose health `grpc` requests. Default: the whole server."),
  }),
]);

export const checkSchema = z.strictObject({
  probe: probeSchema.describe(
    "The test to run. It has exactly one of `http`, `tcp`, `grpc`, `command` and `message`.",
  ),
  intervalMs: milliseconds.min(100).default(5_000).describe("The time between two probes."),
  timeoutMs: milliseconds
    .min(10)
    .default(2_000)
    .describe("A probe that takes longer than this has failed."),
  failures: z
    .number()
    .int()
    .min(1)
    .max(1000)
    .default(3)
    .describe("The number of consecutive failed probes after which the check fails."),
});

export const checksSchema = z.strictObject({
  start: checkSchema
    .optional()
    .describe("The startup check. The other checks wait until it passes."),
  startTimeoutMs: milliseconds
    .default(60_000)
    .describe("The process has failed if the startup check does not pass within this time."),
  ready: checkSchema
    .optional()
    .describe(
      "The readiness check. Traffic, updates and dependent workers wait for it. Default: a check of the port with `site`, `expose` or `publish`, and otherwise one second of running.",
    ),
  live: checkSchema
    .optional()
    .describe("The liveness check. The instance is restarted when it fails."),
});

export const restartSchema = z.strictObject({
  policy: z
    .enum(["always", "on-failure", "never"])
    .optional()
    .describe(
      "Which exits cause a restart. `on-failure` leaves a process down that exits with 0. In portal.yaml, a schedule without `restart` gets `never`. Default: `always`, or `on-failure` for a job.",
    ),
  attempts: z
    .number()
    .int()
    .min(0)
    .max(1_000_000)
    .default(10)
    .describe(
      "The number of restarts within `windowMs` after which the agent gives up. In portal.yaml, a site without `restart` gets 60.",
    ),
  windowMs: milliseconds
    .default(600_000)
    .describe(
      "The period in which restarts count towards `attempts`. A job or scheduled run has no window, so all its restarts count.",
    ),
  minDelayMs: milliseconds
    .default(500)
    .describe("The delay before the first restart. It doubles with each restart."),
  maxDelayMs: milliseconds
    .default(60_000)
    .describe(
      "The limit of that doubling. Jitter adds up to 25% to each delay. In portal.yaml, a site without `restart` gets 5000.",
    ),
});

export const stopSchema = z.strictObject({
  signal: z
    .enum(["SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP", "SIGUSR1", "SIGUSR2"])
    .default("SIGTERM")
    .describe("The signal that asks each process to exit."),
  timeoutMs: milliseconds
    .default(10_000)
    .describe("The grace period after the signal. All remaining processes are then killed."),
  wholeGroup: z
    .boolean()
    .optional()
    .describe(
      "Signals the whole process group at once. Otherwise a process is signalled after its parent has exited. Default: `false`.",
    ),
  drainMs: milliseconds
    .optional()
    .describe(
      "How long connections may take to finish before the signal is sent. Default: `10000`.",
    ),
  message: z
    .string()
    .min(1)
    .max(256)
    .optional()
    .describe(
      "With `ipc` or `run.cluster`, the program receives this IPC message instead of the signal.",
    ),
});

export const updateSchema = z.strictObject({
  order: z
    .enum(["stop-first", "start-first"])
    .default(defaultUpdateOrder({}))
    .describe(
      "`stop-first` stops an old instance before its replacement starts. `start-first` runs both until the new one is healthy, and needs capacity for both. Default: `start-first` for a site and for an app's process with `expose` or `publish`, and otherwise `stop-first`. A process that is first deployed with `keep` and one instance gets `stop-first`.",
    ),
  maxParallel: z
    .number()
    .int()
    .min(1)
    .max(1000)
    .default(1)
    .describe("The number of instances that are replaced at a time."),
  healthyMs: milliseconds
    .default(5_000)
    .describe("How long a new instance must stay ready before the update continues."),
  deadlineMs: milliseconds
    .default(300_000)
    .describe(
      "The update fails after this long without progress. Default: `300000`, or `60000` for the main worker in a deploy of uploaded code.",
    ),
  rollBack: z
    .boolean()
    .default(true)
    .describe("Whether a failed update returns to the last successful generation."),
  rollBackWindowMs: milliseconds
    .optional()
    .describe(
      "How long after its success an update is still rolled back if an instance crashes twice or stays down. Default: `600000` for a site or app, and otherwise none.",
    ),
});

export const logsSchema = z.strictObject({
  maxBytes: z
    .number()
    .int()
    .min(4096)
    .default(10 * 1024 * 1024)
    .describe("The size at which an instance's log file is rotated."),
  files: z
    .number()
    .int()
    .min(0)
    .max(100)
    .default(5)
    .describe("The number of rotated files that are kept besides the current one."),
  stderrApart: z
    .boolean()
    .optional()
    .describe(
      "Writes standard error to separate files with the same limits. The order between the two streams is then lost. Default: `false`.",
    ),
  localOnly: z
    .boolean()
    .optional()
    .describe(
      "Keeps the last lines from being copied to the store, where they would explain a failure and outlive a lost machine. Default: `false`.",
    ),
});
