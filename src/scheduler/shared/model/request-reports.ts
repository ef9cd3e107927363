// Schemas of the reports that a forwarder sends to its agent about the requests to one site.

import { z } from "zod";

/** The upper bounds of the latency buckets. One more bucket counts the slower responses. */
export const latencyBoundsMs: readonly number[] = [
  1, 2, 3, 5, 7, 10, 15, 20, 30, 50, 70, 100, 150, 200, 300, 500, 700, 1_000, 1_500, 2_000, 3_000,
  5_000, 7_000, 10_000, 15_000, 30_000, 60_000,
];

/** A report has at most this many records of failed requests, and as many of other requests. */
export const maxReportedRequests = 500;
/** Longer text in a record is truncated. */
export const maxRequestTextLength = 300;

const count = z.number().int().min(0);
const text = z.string().max(maxRequestTextLength);

/** One request that has ended. Its text comes from a visitor or an app, and is not escaped. */
export const requestRecordSchema = z.object({
  /** When the request ended, in milliseconds since the epoch. */
  at: z.number(),
  method: text,
  host: text,
  /** The query is omitted, because it often contains tokens. */
  path: text,
  /** It is 499 if the visitor left before the response began, as in nginx, and 0 for a static file. */
  status: count,
  /** The time from the request's head to the response's head. */
  latencyMs: z.number().min(0),
  /** The number of body bytes that were passed on to the visitor. */
  bytes: count,
  /** The visitor's IP address. */
  visitor: text,
  /** The instance that got the request, as AGENT/WORKER/SLOT. */
  instance: text.optional(),
  /** Why the request failed. It is absent unless the request failed. */
  cause: text.optional(),
});

/** Covers the requests since the previous report, normally one second. An idle site sends none. */
export const requestReportSchema = z.object({
  worker: z.string(),
  /** These counts are exact, also if `records` is incomplete. `requests` includes the failures. */
  requests: count,
  failures: count,
  /** The number of requests in each bucket of `latencyBoundsMs`. */
  latencies: z.array(count).length(latencyBoundsMs.length + 1),
  /** Oldest first. */
  records: z.array(requestRecordSchema).max(2 * maxReportedRequests),
});

export type RequestRecord = z.output<typeof requestRecordSchema>;
export type RequestReport = z.output<typeof requestReportSchema>;
