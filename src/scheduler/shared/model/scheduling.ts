// The fields of a specification that decide when and where instances run. The rules at the top of
// worker-spec.ts apply to them.

import { z } from "zod";
import { milliseconds, scalar } from "./field-types.ts";
import { nameSchema } from "./names.ts";

const labels = z.record(z.string().min(1).max(63), scalar(255));

export const scheduleSchema = z.strictObject({
  cron: z
    .string()
    .min(1)
    .max(256)
    .describe("A cron expression with five fields, or six with seconds first."),
  timeZone: z
    .string()
    .max(64)
    .default("UTC")
    .describe("The time zone in which `cron` is read, such as `Europe/Berlin`."),
  overlap: z
    .enum(["skip", "allow", "replace"])
    .default("skip")
    .describe(
      "What happens to a run that is due while the previous one is active. It is skipped, runs beside that one, or replaces it.",
    ),
  makeUpMs: milliseconds
    .default(3_600_000)
    .describe("The latest missed run starts late if it is overdue by at most this time."),
});

export const resourcesSchema = z.strictObject({
  cpu: z
    .number()
    .min(0)
    .max(4096)
    .default(0)
    .describe("The cores that placement reserves for each instance. 0.5 is half a core."),
  memoryBytes: z
    .number()
    .int()
    .min(0)
    .default(0)
    .describe("The memory that placement reserves for each instance."),
  cpuMax: z
    .number()
    .min(0.01)
    .max(4096)
    .optional()
    .describe(
      "The most cores that an instance may use. It is ignored unless the agent can use cgroup v2.",
    ),
  memoryBytesMax: z
    .number()
    .int()
    .min(1_048_576)
    .optional()
    .describe(
      "The most memory that an instance may use. Without cgroup v2, the agent checks it every 10 s and restarts an instance that exceeds it.",
    ),
});

export const placementSchema = z.strictObject({
  labels: labels
    .default({})
    .describe("Restricts the worker to agents that have all of these labels."),
  strategy: z
    .enum(["spread", "pack"])
    .default("spread")
    .describe(
      "`spread` picks the agent with the fewest of these instances, and `pack` picks the fullest.",
    ),
  apartFrom: z
    .array(nameSchema)
    .max(100)
    .default([])
    .describe(
      "Workers with which an instance does not share a machine. The worker's own name allows one instance per machine.",
    ),
});
