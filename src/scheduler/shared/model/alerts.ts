// Schemas of the webhook, of the alerts that wait to be sent to it or have not ended, and of the outages of sites.

import { z } from "zod";

/** Maximum number of alerts that wait for delivery. Beyond that, the oldest are dropped. */
export const maxQueuedAlerts = 1_000;

/** The receiver of alerts. Users write it, and the planner updates the counters and `lastError`. */
export const webhookRecordSchema = z.object({
  /** The URL often contains a token, so views show only its origin. */
  url: z.url(),
  changedAt: z.number(),
  changedBy: z.string(),
  delivered: z.number().int().default(0),
  dropped: z.number().int().default(0),
  /** Why the most recent attempt failed. Absent if it succeeded. */
  lastError: z.string().optional(),
  /** Whether it gets `resolved` alerts. A receiver from before those existed may take each request for a failure. */
  sendsResolved: z.boolean().optional(),
});

/**
 * An alert that has not been delivered yet. The planner writes it in the transaction that handles
 * the failure, and deletes it after the delivery.
 */
export const alertRecordSchema = z.object({
  at: z.number(),
  /** A `FailureKind`, "resolved", "test", or a kind that a newer release has added. */
  kind: z.string(),
  worker: z.string().optional(),
  agent: z.string().optional(),
  slot: z.string().optional(),
  message: z.string(),
  /** With the kind `resolved`: the alert that has ended. */
  resolves: z.object({ id: z.string(), kind: z.string() }).optional(),
  /** Number of deliveries that were begun, by any planner. */
  attempts: z.number().int().default(0),
});

/** The condition that an alert reports. It equals the kind, except that damage is sent as `backup-failed`. */
const topicSchema = z.enum([
  "site-down",
  "instance-failed",
  "instance-unhealthy",
  "job-failed",
  "deployment-failed",
  "rolled-back",
  "schedule-missed",
  "agent-lost",
  "backup-failed",
  "backup-overdue",
  "backup-damaged",
  "missing-data",
]);

/** The latest alert about a condition that has not ended. See plan/resolved-alerts.ts. */
export const openAlertRecordSchema = alertRecordSchema
  .pick({ at: true, kind: true, worker: true, agent: true, slot: true })
  .extend({
    id: z.string(),
    topic: topicSchema,
    /** True while the cause is absent, but has not been for long enough. */
    isEnding: z.boolean().optional(),
  });

/** The outage of a site. The planner writes it, and plan/site-outages.ts explains the states. */
export const outageRecordSchema = z.object({
  state: z.enum(["pending", "reported", "recovering"]),
});

export type AlertTopic = z.output<typeof topicSchema>;
type FailureKind = Exclude<AlertTopic, "backup-damaged">;

export type OpenAlertRecord = z.output<typeof openAlertRecordSchema>;
export type WebhookRecord = z.output<typeof webhookRecordSchema>;
export type OutageRecord = z.output<typeof outageRecordSchema>;
export type AlertRecord = z.output<typeof alertRecordSchema>;
export type Alert = Omit<AlertRecord, "at" | "attempts" | "kind"> & { readonly kind: FailureKind };
