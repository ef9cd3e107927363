// Schemas of the requests that commands send to an agent through the store, and of the usage
// history with which it responds. A request and its response exist only as long as their lease.

import { z } from "zod";
import { nameSchema, slotSchema } from "./names.ts";
import { timeSchema } from "./records.ts";
import { signalSchema } from "./signals.ts";

/** Fields that all requests to an agent share. */
const requestSchema = z.object({
  /** Hexadecimal id of the request's lease. The response chunks are attached to it too. */
  lease: z.string(),
  /**
   * Allows compressed chunks. This saves space, because each chunk stays in the store's history
   * until compaction.
   */
  gzip: z.boolean().optional(),
});

/** A request for an instance's log. The reader writes it on a dedicated lease. */
export const logRequestSchema = requestSchema.extend({
  worker: nameSchema,
  slot: slotSchema,
  /** Number of lines to read from the end of the log. */
  lines: z.number().int().min(0).max(100_000),
  follow: z.boolean(),
  /** Requests the whole retained log instead of the last lines. */
  all: z.boolean().optional(),
  /** Requests the separate standard error log. */
  stderr: z.boolean().optional(),
  /** Returns only the lines that contain this text, ignoring case. */
  search: z.string().max(1000).optional(),
  /** Requests whole lines with their times. See timed-lines.ts. */
  times: z.boolean().optional(),
  /** With `times`, omits the lines that were written earlier. */
  since: timeSchema.optional(),
  /**
   * Log position up to which the agent has responded. The agent updates it with each chunk, so that
   * it can resume after a restart.
   */
  position: z.number().int().min(0).optional(),
});

/**
 * A request for a site's request log, under the same keys. The response consists of timed lines.
 * Agents without `requestLogFeature` ignore the request, because it has no slot.
 */
export const siteLogRequestSchema = logRequestSchema
  .omit({ slot: true, stderr: true, times: true })
  .extend({ requests: z.enum(["all", "failed"]) });

/**
 * A request for a worker's usage history on one machine, or for the whole machine's if `worker` is
 * omitted. See `usagePointsSchema`.
 */
export const usageRequestSchema = requestSchema.extend({
  worker: nameSchema.optional(),
  span: z.enum(["hour", "day"]),
  /** Requests the site's traffic instead (traffic-points.ts). It needs `requestLogFeature`. */
  traffic: z.boolean().optional(),
});

/** A request to send a signal to instances. The response is a list of deliveries (signals.ts). */
export const signalRequestSchema = requestSchema.extend({
  worker: nameSchema,
  slots: z.array(slotSchema),
  signal: signalSchema,
  /** Set by the agent before it sends the signal, so that the signal is never sent twice. */
  position: z.number().optional(),
});

/** A request to erase the files of a destroyed app. The response is `true` or an error message. */
export const eraseRequestSchema = requestSchema.extend({
  app: nameSchema,
  deletesData: z.boolean(),
});

export const eraseFeature = "erase";
export const requestLogFeature = "request-log";

export type AgentRequest = z.output<typeof requestSchema>;
export type LogRequest = z.output<typeof logRequestSchema>;
export type SiteLogRequest = z.output<typeof siteLogRequestSchema>;
export type RequestLogKind = SiteLogRequest["requests"];
export type UsageRequest = z.output<typeof usageRequestSchema>;
export type SignalRequest = z.output<typeof signalRequestSchema>;
export type EraseRequest = z.output<typeof eraseRequestSchema>;
/**
 * The format of CPU and memory history. Each agent keeps its own history and serves it on request,
 * because the readings would otherwise be most of the store's writes. Agents take a reading
 * slightly more than ten seconds apart. A step must be longer than that, or some steps would be
 * empty.
 */
export const usageSpans = {
  hour: { stepMs: 15_000, steps: 240 },
  day: { stepMs: 300_000, steps: 288 },
} as const;

/**
 * Points of the form [start of step, mean cores, peak memory, number of readings], oldest first.
 */
export const usagePointsSchema = z
  .array(z.tuple([z.number(), z.number(), z.number(), z.number()]))
  .max(1000);

export type UsageSpan = keyof typeof usageSpans;
export type UsagePoints = z.output<typeof usagePointsSchema>;
export function stepOf(at: number, span: UsageSpan): number {
  return at - (at % usageSpans[span].stepMs);
}
