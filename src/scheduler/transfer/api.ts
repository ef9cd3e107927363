// What Transfer takes and gives over HTTP: the shapes of all requests and replies, as zod schemas that check them,
// document them (openapi.json) and type them for the command line and the dashboard. Times are milliseconds since 1970.
//
// The routes are a fastify plugin, `transferRoutes` in routes.ts. `portal transfer` (src/cli/server/) makes one
// fastify server and registers the routes and the dashboard's plugin beside each other, both with the same store:
//
//   await server.register(transferRoutes, { store, ... });
//   await server.register(dashboardPlugin({ client, store, ... }));

import { z } from "zod";
import { nameSchema, slotSchema } from "../model/names.ts";
import {
  agentRecordSchema,
  deploymentRecordSchema,
  drainRecordSchema,
  lastWordsSchema,
  phaseSchema,
} from "../model/records.ts";
import { workerSpecSchema } from "../model/worker-spec.ts";

const time = z.number().int();
const generation = z.number().int().min(1);
/** What it printed before it failed. */
const lastLines = z.array(z.string()).optional();
const count = workerSpecSchema.shape.count.unwrap();
const threadCount = z.number().int().min(1).max(1024);

/** Every reply with a status from 400 on. */
export const errorReplySchema = z
  .object({
    /** Stable: branch on this. "invalid", "not-found", "exists", "conflict", "unauthenticated" ... */
    code: z.string(),
    /** What is wrong, for people. */
    message: z.string(),
    /** What to do about it. */
    hint: z.string().optional(),
    /** For "invalid": each field that is wrong, as "update.maxParallel". */
    fields: z.array(z.object({ field: z.string(), message: z.string() })).optional(),
  })
  .meta({ id: "Error" });

// What happened.

export const eventViewSchema = z
  .object({
    /** Grows with time: `after` of the next request. */
    id: z.string(),
    at: time,
    kind: z.string(),
    worker: z.string().optional(),
    agent: z.string().optional(),
    slot: z.string().optional(),
    message: z.string(),
  })
  .meta({ id: "Event" });

// Workers: what is asked.

/**
 * POST /manage/create: a specification, whose name may also be called `taskName`. `threadCount` is that of
 * `run.module`: how many threads each instance has.
 */
export const createRequestSchema = workerSpecSchema
  .partial({ name: true })
  .extend({
    count: count
      .optional()
      .describe("If omitted, an existing worker keeps its count and a new one gets 1."),
    taskName: nameSchema.optional(),
    threadCount: threadCount.optional(),
  })
  .meta({ id: "CreateRequest" });

/**
 * For every change: what the one who asks has seen. Without it the newest is changed, whatever it is; with it a change
 * by somebody else in between is answered with 409. The header If-Match with a worker's `revision` does the same.
 */
const expected = { expectedRevision: z.number().int().min(1).optional() };

/** PUT /manage/workers/:name: the whole new specification. The name and the count may be left out. */
export const replaceRequestSchema = createRequestSchema
  .extend(expected)
  .meta({ id: "ReplaceRequest" });
export const scaleRequestSchema = z
  .strictObject({ count, ...expected })
  .meta({ id: "ScaleRequest" });
/** restart, stop, start: the body may be missing. */
export const changeRequestSchema = z.strictObject(expected).meta({ id: "ChangeRequest" });
/** Without a generation: the last one that succeeded before the present one. */
export const rollBackRequestSchema = z
  .strictObject({ generation: generation.optional(), ...expected })
  .meta({ id: "RollBackRequest" });

// Workers: what is answered.

export const instanceViewSchema = z
  .object({
    /** "demo/0" */
    id: z.string(),
    worker: nameSchema,
    slot: slotSchema,
    /**
     * As the agent reports it, or: `waiting` has no place yet, `placed` was given to an agent that has not reported
     * it yet, `lost` is on an agent that is not heard of, and moves when that one's lease has ended.
     */
    phase: z.enum([...phaseSchema.options, "waiting", "placed", "lost"]),
    ready: z.boolean(),
    readySince: time.optional(),
    agent: nameSchema.optional(),
    generation: generation.optional(),
    pid: z.number().int().optional(),
    startedAt: time.optional(),
    restarts: z.number().int(),
    /** Cores: 0.5 is half a core. */
    cpuUsed: z.number(),
    memoryBytes: z.number(),
    /** Of the last process that ended. */
    exitCode: z.number().int().optional(),
    signal: z.string().optional(),
    lastLines,
    /** During `backoff`: when it starts again. */
    restartAt: time.optional(),
    /** It has ended with 0, and is not to start again. */
    isDone: z.boolean().optional(),
    /** With phase `failed`: the machine lacked the memory or disk space to start it. */
    lacksResources: z.boolean().optional(),
    /** From 0 to 1. */
    progress: z.number().optional(),
    /** Why it is not ready, in words; empty when all is well. */
    message: z.string(),
  })
  .meta({ id: "Instance" });

export const runViewSchema = z
  .object({
    slot: slotSchema,
    /** When the schedule wanted it. */
    dueAt: time.optional(),
    state: z.enum(["waiting", "running", "succeeded", "failed"]),
    agent: nameSchema.optional(),
    generation: generation.optional(),
    startedAt: time.optional(),
    endedAt: time.optional(),
    exitCode: z.number().int().optional(),
    signal: z.string().optional(),
    progress: z.number().optional(),
    message: z.string(),
    lastLines,
  })
  .meta({ id: "Run" });

/** `stopped`: the worker was stopped, or scaled to 0, before it was through. */
export const deploymentViewSchema = deploymentRecordSchema.extend({
  state: z.enum([...deploymentRecordSchema.shape.state.options, "stopped"]),
});

export const workerStatusSchema = z.enum([
  /** All that are wanted are ready, in the newest generation. */
  "running",
  /** On the way there, and nothing is wrong yet. */
  "starting",
  /** Instances of an older generation are being replaced. */
  "updating",
  /** Something is wrong: `problems` says what. */
  "degraded",
  "stopping",
  /** `portal worker stop`, or a count of 0. */
  "stopped",
  /** A schedule between two runs. */
  "scheduled",
  /** A job that has succeeded, or a service that has ended with 0 and is not to start again. */
  "done",
  "failed",
  /** Deleted; its last instances are ending. */
  "deleting",
]);

export const workerViewSchema = z
  .object({
    name: nameSchema,
    spec: workerSpecSchema,
    generation,
    /** Of the worker's record; changes with every change, also of the count. Also the reply's ETag. */
    revision: z.number().int(),
    stopped: z.boolean(),
    changedAt: time,
    changedBy: z.string(),
    status: workerStatusSchema,
    /** How many instances there should be now. */
    wanted: z.number().int(),
    /** How many processes there are, also of older generations. */
    running: z.number().int(),
    /** How many can take work. */
    ready: z.number().int(),
    deployment: deploymentViewSchema.optional(),
    instances: z.array(instanceViewSchema),
    /** Whole sentences, the most important first; empty when all is well. Why a change was taken back is the last. */
    problems: z.array(z.string()),
    /** Of the failure behind `problems`, or of the last run if that has failed. */
    lastWords: lastWordsSchema.optional(),
    /** For jobs and schedules: the newest twenty, newest first. */
    runs: z.array(runViewSchema).optional(),
    /** For a schedule: when the next run is due. */
    nextRunAt: time.optional(),
  })
  .meta({ id: "Worker" });

/** POST /manage/create (201, or 200 when it was there already, just so) and all that changes a worker. */
export const workerReplySchema = workerViewSchema;
export const workerListSchema = z
  .object({ workers: z.array(workerViewSchema) })
  .meta({ id: "WorkerList" });

export const generationViewSchema = z
  .object({
    generation,
    at: time,
    by: z.string(),
    /** "created", "changed", "rolled back to 3" ... */
    reason: z.string(),
    /** Whether it is what runs now, or is on its way to. */
    isCurrent: z.boolean(),
    /** What differs from the generation before, as "run.command: [...] -> [...]". */
    changes: z.array(z.string()),
    spec: workerSpecSchema,
  })
  .meta({ id: "Generation" });

/** GET /manage/workers/:name/history, newest first. */
export const historyViewSchema = z
  .object({ name: nameSchema, generations: z.array(generationViewSchema) })
  .meta({ id: "History" });

/** GET /manage/workers/:name/why: why it is not (yet) as it should be. */
export const whyViewSchema = z
  .object({
    name: nameSchema,
    status: workerStatusSchema,
    /** Whole sentences, the most important first. One that says that all is well, if it is. */
    reasons: z.array(z.string()),
    lastWords: lastWordsSchema.optional(),
    /** The last events of this worker, newest first. */
    events: z.array(eventViewSchema),
  })
  .meta({ id: "Why" });

/** GET /manage/workers/:name/logs: text/plain. */
export const logsQuerySchema = z.strictObject({
  /** One instance; without it all, each line with its instance in front. */
  slot: slotSchema.optional(),
  /** How many of the last lines come first. */
  lines: z.coerce.number().int().min(0).max(100_000).default(100),
  follow: z.stringbool().default(false),
  /** Only what was printed on this machine. */
  agent: nameSchema.optional(),
  /** For workers with `logs.stderrApart`; without it both. */
  stream: z.enum(["stdout", "stderr"]).optional(),
  /** Only lines with this text, in whatever letter case: the last `lines` of them in all that is kept. */
  search: z.string().min(1).max(1000).optional(),
  /** All that is kept instead of the last lines, as a file. */
  download: z.stringbool().default(false),
});

/** GET /manage/workers/:name/log-sources: what `slot` and `agent` can ask for. */
export const logSourceListSchema = z
  .object({
    sources: z.array(
      z.object({
        slot: slotSchema,
        agent: nameSchema,
        /** The instance is not there any more. */
        isGone: z.boolean(),
        /** Its agent is lost: the last lines that the store has are all that can be read. */
        isTailOnly: z.boolean(),
      }),
    ),
  })
  .meta({ id: "LogSourceList" });

/** GET /manage/workers/:name/usage, GET /manage/agents/:name/usage */
export const usageQuerySchema = z.strictObject({ span: z.enum(["hour", "day"]).default("hour") });

/** Columns of equal length, oldest first; null where nothing ran, or nobody measured. */
export const usageViewSchema = z
  .object({
    stepMs: z.number(),
    at: z.array(time),
    /** Cores, the mean of each step. Of a worker: all its instances together. */
    cpuUsed: z.array(z.number().nullable()),
    /** The most of each step. */
    memoryBytes: z.array(z.number().nullable()),
    /** Agents that did not answer: their part is left out. */
    missing: z.array(nameSchema),
  })
  .meta({ id: "Usage" });

// Jobs.

/** A worker that ends: of the kind `job`, or with a schedule. */
export const jobViewSchema = z
  .object({
    name: nameSchema,
    status: workerStatusSchema,
    schedule: workerSpecSchema.shape.schedule,
    nextRunAt: time.optional(),
    /** Newest first. */
    runs: z.array(runViewSchema),
  })
  .meta({ id: "Job" });
export const jobListSchema = z.object({ jobs: z.array(jobViewSchema) }).meta({ id: "JobList" });

// Agents.

export const agentViewSchema = agentRecordSchema
  .partial()
  .extend({
    name: nameSchema,
    /**
     * `draining` still has instances, `drained` has none and gets none, `lost` has gone without giving back its
     * instances. Only of a lost one all is missing but the name.
     */
    state: z.enum(["ready", "draining", "drained", "lost"]),
    drain: drainRecordSchema.optional(),
    /** For a lost one that may live and be refused by the store: what to do. */
    advice: z.string().optional(),
    instances: z.array(instanceViewSchema),
    /** What the instances have asked to be set aside. */
    reservedCpu: z.number(),
    reservedMemoryBytes: z.number(),
  })
  .meta({ id: "Agent" });
export const agentListSchema = z
  .object({ agents: z.array(agentViewSchema) })
  .meta({ id: "AgentList" });

/** POST /manage/agents/:name/drain. `off` lets it have work again. */
export const drainRequestSchema = z
  .strictObject({ off: z.boolean().default(false), reason: z.string().max(1000).default("") })
  .meta({ id: "DrainRequest" });

// Events, and the stream of all changes.

/** GET /manage/events: without `after` the newest, else those that follow it; in the order of time either way. */
export const eventsQuerySchema = z.strictObject({
  after: z.string().max(100).optional(),
  limit: z.coerce.number().int().min(1).max(1000).default(100),
  worker: nameSchema.optional(),
  agent: nameSchema.optional(),
});
export const eventListSchema = z
  .object({ events: z.array(eventViewSchema) })
  .meta({ id: "EventList" });

/**
 * GET /manage/watch: server-sent events whose `event` is the key here and whose `data` is JSON of that shape. Begins
 * with `snapshot`, which replaces all that was known; it comes again whenever the stream has lost its place. A
 * comment every 15 s keeps the connection open. Who reads too slowly is cut off, and gets a snapshot when it is back.
 */
export const watchEventSchemas = {
  /** `events` are the newest 100, in the order of time. */
  snapshot: z.object({
    workers: z.array(workerViewSchema),
    agents: z.array(agentViewSchema),
    events: z.array(eventViewSchema),
  }),
  /** All about one worker or agent, after a change; at most some times a second. */
  worker: workerViewSchema,
  "worker-gone": z.object({ name: nameSchema }),
  agent: agentViewSchema,
  "agent-gone": z.object({ name: nameSchema }),
  /** Something happened. */
  event: eventViewSchema,
  /** Whether the store answers; what was sent before stands meanwhile, but may be old. */
  store: z.object({ connected: z.boolean(), message: z.string() }),
} as const;

export type ErrorReply = z.output<typeof errorReplySchema>;
export type CreateRequest = z.input<typeof createRequestSchema>;
export type ReplaceRequest = z.input<typeof replaceRequestSchema>;
export type ScaleRequest = z.input<typeof scaleRequestSchema>;
export type ChangeRequest = z.input<typeof changeRequestSchema>;
export type RollBackRequest = z.input<typeof rollBackRequestSchema>;
export type InstanceView = z.output<typeof instanceViewSchema>;
export type WorkerStatus = z.output<typeof workerStatusSchema>;
export type WorkerView = z.output<typeof workerViewSchema>;
export type WorkerList = z.output<typeof workerListSchema>;
export type GenerationView = z.output<typeof generationViewSchema>;
export type HistoryView = z.output<typeof historyViewSchema>;
export type WhyView = z.output<typeof whyViewSchema>;
export type LogsQuery = z.output<typeof logsQuerySchema>;
export type LogSourceList = z.output<typeof logSourceListSchema>;
export type UsageView = z.output<typeof usageViewSchema>;
export type DeploymentView = z.output<typeof deploymentViewSchema>;
export type RunView = z.output<typeof runViewSchema>;
export type JobView = z.output<typeof jobViewSchema>;
export type JobList = z.output<typeof jobListSchema>;
export type AgentView = z.output<typeof agentViewSchema>;
export type AgentList = z.output<typeof agentListSchema>;
export type DrainRequest = z.input<typeof drainRequestSchema>;
export type EventView = z.output<typeof eventViewSchema>;
export type EventsQuery = z.output<typeof eventsQuerySchema>;
export type EventList = z.output<typeof eventListSchema>;
export type WatchEvents = {
  readonly [Name in keyof typeof watchEventSchemas]: z.output<(typeof watchEventSchemas)[Name]>;
};
