// Schemas of the webhook, of the alerts that wait to be sent to it, and of the outages of sites.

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
});

/**
 * An alert that has not been delivered yet. The planner writes it in the transaction that handles
 * the failure, and deletes it after the delivery.
 */
export const alertRecordSchema = z.object({
  at: z.number(),
  /** An `AlertKind`, or a kind that a newer release has added. */
  kind: z.string(),
  worker: z.string().optional(),
  agent: z.string().optional(),
  slot: z.string().optional(),
  message: z.string(),
  /** Number of deliveries that were begun, by any planner. */
  attempts: z.number().int().default(0),
});

/** The outage of a site. The planner writes it, and plan/site-outages.ts explains the states. */
export const outageRecordSchema = z.object({
  state: z.enum(["pending", "reported", "recovering"]),
});

export type AlertKind =
  | "site-down"
  | "instance-failed"
  | "job-failed"
  | "deployment-failed"
  | "rolled-back"
  | "schedule-missed"
  | "agent-lost"
  | "backup-failed"
  | "backup-overdue"
  | "missing-data"
  | "test";

export type WebhookRecord = z.output<typeof webhookRecordSchema>;
export type OutageRecord = z.output<typeof outageRecordSchema>;
export type AlertRecord = z.output<typeof alertRecordSchema>;
export type Alert = Omit<AlertRecord, "at" | "attempts" | "kind"> & { readonly kind: AlertKind };
