// The requests and responses of the routes that deploy, apply several workers, drain, rebalance and
// set the webhook. api.ts has the other routes and explains how these schemas are used.

import { z } from "zod";
import { webhookRecordSchema } from "../../shared/model/alerts.ts";
import { artifactSchema } from "../../shared/model/artifact.ts";
import { nameSchema } from "../../shared/model/names.ts";
import { workerViewSchema } from "./api.ts";
import { createRequestSchema } from "./worker-requests.ts";

const dryRun = z
  .boolean()
  .default(false)
  .describe("Reports what would happen, and changes nothing.");

export const deployRequestSchema = z
  .strictObject({
    artifact: artifactSchema.describe(
      "The new code, which is an uploaded archive or one at a URL.",
    ),
    // `deploy` validates the settings itself, because it must see which of them were omitted.
    settings: z
      .record(z.string(), z.unknown())
      .optional()
      .describe(
        "All settings, as in the body of `POST /manage/create`. If omitted, the stored ones apply.",
      ),
    secrets: z
      .record(z.string(), z.string())
      .default({})
      .describe("Maps variables to the values to store as their secrets."),
    waitMs: z
      .number()
      .int()
      .min(0)
      .max(3_600_000)
      .optional()
      .describe("How long the response waits for the outcome. Default: no wait."),
  })
  .meta({ id: "DeployRequest" });

export const deployViewSchema = z
  .object({ worker: workerViewSchema.optional(), notes: z.array(z.string()) })
  .meta({ id: "Deploy" });

export const applyRequestSchema = z
  .strictObject({
    workers: z
      .array(createRequestSchema)
      .min(1)
      .max(1000)
      .describe("The complete settings of each worker."),
    dryRun,
  })
  .meta({ id: "ApplyRequest" });

export const appliedViewSchema = z
  .object({
    name: nameSchema,
    outcome: z.enum(["created", "changed", "unchanged"]),
    /** Whether the change replaces the worker's instances. */
    restarts: z.boolean(),
    /** One line for each field that differs, such as "count: 2 -> 3". Secrets are hidden. */
    changes: z.array(z.string()),
  })
  .meta({ id: "Applied" });
export const appliedListSchema = z
  .object({ workers: z.array(appliedViewSchema) })
  .meta({ id: "AppliedList" });

export const drainRequestSchema = z
  .strictObject({
    off: z
      .boolean()
      .default(false)
      .describe("Ends the drain, so that the agent accepts instances again."),
    reason: z
      .string()
      .max(1000)
      .default("")
      .describe("A note for other operators, which is stored with the drain."),
    waitMs: z
      .number()
      .int()
      .min(0)
      .max(3_600_000)
      .optional()
      .describe(
        "How long the response waits until the agent is empty and its services are ready elsewhere. It is 409 if that takes longer. Default: no wait.",
      ),
  })
  .meta({ id: "DrainRequest" });

export const rebalanceRequestSchema = z
  .strictObject({
    worker: nameSchema
      .optional()
      .describe("Moves only the instances of this service. Default: all services."),
    dryRun,
  })
  .meta({ id: "RebalanceRequest" });

export const rebalanceViewSchema = z
  .object({
    /** The instances that move, each with the agent that it leaves. */
    moves: z.array(z.object({ instance: z.string(), from: nameSchema })),
    /** Services that were left alone, because they are changing or have an unready instance. */
    skipped: z.array(nameSchema),
  })
  .meta({ id: "Rebalance" });

export const webhookRequestSchema = z
  .strictObject({
    url: z
      .url({ protocol: /^https?$/, error: "must be an http or https URL" })
      .max(4096)
      .describe("The HTTP or HTTPS URL to which each alert is posted."),
    resolved: z
      .boolean()
      .optional()
      .describe(
        "Whether the end of each alert is posted too. By default, a new URL gets those, and the present one keeps its choice.",
      ),
  })
  .meta({ id: "WebhookRequest" });

export const webhookViewSchema = webhookRecordSchema
  .omit({ url: true, sendsResolved: true })
  .extend({
    /** The URL's scheme, host and port. The remainder may be a secret. */
    origin: z.string(),
    /** Number of alerts that wait for delivery. */
    pending: z.number().int(),
    /** Present if the webhook gets no `resolved` alerts. */
    omitsResolved: z.boolean().optional(),
  })
  .meta({ id: "Webhook" });

export type WebhookView = z.output<typeof webhookViewSchema>;
export type AppliedView = z.output<typeof appliedViewSchema>;
export type RebalanceView = z.output<typeof rebalanceViewSchema>;
export type DrainRequest = z.input<typeof drainRequestSchema>;
