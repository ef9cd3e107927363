// The queries and responses of the routes that serve logs, usage and traffic history, events and
// the stream of all changes.

import { z } from "zod";
import { nameSchema, slotSchema } from "../../shared/model/names.ts";
import { agentViewSchema, eventViewSchema, workerViewSchema } from "./api.ts";

/** Query of GET /manage/workers/:name/logs, which responds with text/plain. */
export const logsQuerySchema = z.strictObject({
  slot: slotSchema
    .optional()
    .describe("Selects one instance, such as `0`. Default: all instances."),
  app: z
    .stringbool()
    .optional()
    .describe(
      "With `true`, includes the other processes of the app that the worker is named after.",
    ),
  requests: z
    .stringbool()
    .optional()
    .describe("With `true`, returns a site's request log instead of the instances' output."),
  json: z
    .stringbool()
    .optional()
    .describe("With `true`, returns each line of `requests` as a JSON object."),
  failures: z
    .stringbool()
    .optional()
    .describe("With `true`, adds a site's failed requests to the instances' output."),
  lines: z.coerce
    .number()
    .int()
    .min(0)
    .max(100_000)
    .optional()
    .describe(
      "The number of lines to read from the end of each log. Default: `100`, or all with `since`.",
    ),
  since: z
    .string()
    .max(64)
    .optional()
    .describe("Omits earlier lines. It is an age such as `10m`, or a time in ISO 8601."),
  timestamps: z.stringbool().optional().describe("With `true`, prefixes each line with its time."),
  follow: z
    .stringbool()
    .default(false)
    .describe("With `true`, streams new lines until the client disconnects."),
  agent: nameSchema.optional().describe("Selects only the logs on this agent."),
  stream: z
    .enum(["stdout", "stderr"])
    .optional()
    .describe("Selects one stream of a worker with `logs.stderrApart`. Default: both."),
  search: z
    .string()
    .min(1)
    .max(1000)
    .optional()
    .describe(
      "Searches the whole retained log for this text, ignoring case, and returns the last `lines` matches.",
    ),
  download: z
    .stringbool()
    .default(false)
    .describe("With `true`, returns the whole retained log as a file attachment."),
});

/**
 * Response to GET /manage/workers/:name/log-sources. It lists the valid values for a log query's
 * `slot` and `agent`.
 */
export const logSourceListSchema = z
  .object({
    sources: z.array(
      z.object({
        slot: slotSchema,
        agent: nameSchema,
        /** Whether the instance no longer exists. */
        isGone: z.boolean(),
        /** Whether the agent is lost, so that only the last lines in the store can be read. */
        isTailOnly: z.boolean(),
      }),
    ),
  })
  .meta({ id: "LogSourceList" });

/** Query of GET /manage/workers/:name/usage and GET /manage/agents/:name/usage. */
export const usageQuerySchema = z.strictObject({
  span: z.enum(["hour", "day"]).default("hour").describe("The period to return, which ends now."),
});

/** Usage history as columns of equal length, oldest first. A step without a reading is null. */
export const usageViewSchema = z
  .object({
    stepMs: z.number(),
    at: z.array(z.number().int()),
    /** Mean number of cores in each step. For a worker, this is the sum over its instances. */
    cpuUsed: z.array(z.number().nullable()),
    /** Peak memory in each step. */
    memoryBytes: z.array(z.number().nullable()),
    /** Agents that did not respond. Their usage is not included. */
    missing: z.array(nameSchema),
  })
  .meta({ id: "Usage" });

/** Query of GET /manage/workers/:name/traffic. */
export const trafficQuerySchema = usageQuerySchema.extend({
  app: z.stringbool().optional().describe("With `true`, sums all sites of the app."),
});

/** An estimated percentile of the time until a response begins. It is null without requests. */
const latencySchema = z.number().nullable();

const trafficSummarySchema = z.object({
  /** The start of the period, which lasts until now. */
  since: z.number().int(),
  /** This includes the failures. */
  requests: z.number(),
  failures: z.number(),
  requestsPerSecond: z.number(),
  p50Ms: latencySchema,
  p99Ms: latencySchema,
  /** Agents that are offline, too old or could not be asked. Their requests are not included. */
  missing: z.array(nameSchema),
});

/** Traffic history as columns of equal length, oldest first. The last step is incomplete. */
export const trafficViewSchema = z
  .object({
    stepMs: z.number(),
    at: z.array(z.number().int()),
    requestsPerSecond: z.array(z.number()),
    failuresPerSecond: z.array(z.number()),
    p50Ms: z.array(latencySchema),
    p99Ms: z.array(latencySchema),
    total: trafficSummarySchema,
  })
  .meta({ id: "Traffic" });

/**
 * Query of GET /manage/events. It selects the events that follow `after`, or else the newest ones.
 * They are returned oldest first.
 */
export const eventsQuerySchema = z.strictObject({
  after: z.string().max(100).optional().describe("The `id` of the last event that the client has."),
  limit: z.coerce
    .number()
    .int()
    .min(1)
    .max(1000)
    .default(100)
    .describe("The most events to return."),
  worker: nameSchema.optional().describe("Selects only the events of this worker."),
  agent: nameSchema.optional().describe("Selects only the events of this agent."),
});

export const eventListSchema = z
  .object({ events: z.array(eventViewSchema) })
  .meta({ id: "EventList" });

/**
 * The server-sent events of GET /manage/watch. Each key is an event name, and its schema describes
 * the JSON in `data`.
 *
 * The stream starts with `snapshot`, which replaces all of the client's state. A comment every 15 s
 * keeps the connection open. A client that reads too slowly is disconnected, and gets a new
 * snapshot when it reconnects.
 */
export const watchEventSchemas = {
  /** The full state. `events` holds the newest 100 events, oldest first. */
  snapshot: z.object({
    workers: z.array(workerViewSchema),
    agents: z.array(agentViewSchema),
    events: z.array(eventViewSchema),
  }),
  /**
   * The complete view of a worker that has changed. Updates are sent at most a few times per
   * second.
   */
  worker: workerViewSchema,
  "worker-gone": z.object({ name: nameSchema }),
  agent: agentViewSchema,
  "agent-gone": z.object({ name: nameSchema }),
  /** A new scheduler event. */
  event: eventViewSchema,
  /**
   * Whether the store is reachable. While it is not, the data that was sent earlier may be stale.
   */
  store: z.object({ connected: z.boolean(), message: z.string() }),
} as const;

export type LogSourceList = z.output<typeof logSourceListSchema>;
export type UsageView = z.output<typeof usageViewSchema>;
export type TrafficSummary = z.output<typeof trafficSummarySchema>;
export type TrafficView = z.output<typeof trafficViewSchema>;
export type EventsQuery = z.output<typeof eventsQuerySchema>;
export type EventList = z.output<typeof eventListSchema>;
export type WatchEvents = {
  readonly [Name in keyof typeof watchEventSchemas]: z.output<(typeof watchEventSchemas)[Name]>;
};
