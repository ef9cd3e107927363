// The responses of Transfer's HTTP API that describe errors, events, workers, jobs and agents.
//
// The zod schemas in this directory validate requests, generate openapi.json, and provide the types
// for the command line and the dashboard. Times are milliseconds since the Unix epoch.

import { z } from "zod";
import { gitCommitSchema } from "../../shared/model/artifact.ts";
import { dataRecordSchema } from "../../shared/model/kept-data.ts";
import { nameSchema, slotSchema } from "../../shared/model/names.ts";
import {
  agentRecordSchema,
  deploymentRecordSchema,
  drainRecordSchema,
  eventRecordSchema,
  lastWordsSchema,
  phaseSchema,
  stateRecordSchema,
} from "../../shared/model/records.ts";
import { workerSpecSchema } from "../../shared/model/worker-spec.ts";

const shownSpecSchema = workerSpecSchema.extend({
  whenCutOff: workerSpecSchema.shape.whenCutOff
    .unwrap()
    .describe(
      "What an instance does while its agent has no contact with the cluster. A web process that keeps serving by default shows `run-on`.",
    ),
});

const time = z.number().int();
const generation = z.number().int().min(1);
/** The last lines that a process printed before it failed. */
const lastLines = z.array(z.string()).optional();
/** The body of every response with a status of 400 or higher. */
export const errorReplySchema = z
  .object({
    /**
     * Stable code for programs to branch on, such as "invalid", "not-found", "exists", "conflict"
     * or "unauthenticated".
     */
    code: z.string(),
    /** Human-readable description of the error. */
    message: z.string(),
    /** Suggested remedy. */
    hint: z.string().optional(),
    /** With code "invalid": the invalid fields, with paths such as "update.maxParallel". */
    fields: z.array(z.object({ field: z.string(), message: z.string() })).optional(),
  })
  .meta({ id: "Error" });

// Events.

export const eventViewSchema = z
  .object({
    /** Ids increase over time. Pass one as `after` to get the events that follow it. */
    id: z.string(),
    ...eventRecordSchema.shape,
    at: time,
  })
  .meta({ id: "Event" });

// Workers.

export const instanceViewSchema = z
  .object({
    /** The worker and slot, such as "demo/0". */
    id: z.string(),
    worker: nameSchema,
    slot: slotSchema,
    /**
     * The phase that the agent reports, or one of these:
     *
     * - `waiting`: the instance has not been placed yet.
     * - `placed`: its agent has not reported it yet.
     * - `lost`: its agent is no longer registered.
     */
    phase: z.enum([...phaseSchema.options, "waiting", "placed", "lost"]),
    ready: z.boolean(),
    readySince: time.optional(),
    agent: nameSchema.optional(),
    generation: generation.optional(),
    ...stateRecordSchema.pick({ release: true, refusal: true, pid: true, ports: true, host: true })
      .shape,
    startedAt: time.optional(),
    restarts: z.number().int(),
    /** CPU usage in cores. 0.5 is half a core. */
    cpuUsed: z.number(),
    memoryBytes: z.number(),
    /** Exit code of the last process that exited. */
    exitCode: z.number().int().optional(),
    signal: z.string().optional(),
    lastLines,
    /** During `backoff`: the time of the next start. */
    restartAt: time.optional(),
    ...stateRecordSchema.pick({
      backoffCause: true,
      isDone: true,
      lacksResources: true,
      isBlocked: true,
    }).shape,
    /** Why an instance that passes its checks does not count as ready: it is frozen, or fails its requests. */
    suspicion: z.string().optional(),
    /** Progress that the worker has reported, from 0 to 1. */
    progress: z.number().optional(),
    /**
     * Free text that explains why the instance is not ready, or gives a warning or its progress. It
     * may be empty.
     */
    message: z.string(),
  })
  .meta({ id: "Instance" });

export const runViewSchema = z
  .object({
    slot: slotSchema,
    /** When a scheduled run was due. */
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

/**
 * A deployment record with the additional state `stopped`, for a worker that was stopped or scaled
 * to 0 during the rollout.
 */
export const deploymentViewSchema = deploymentRecordSchema.extend({
  state: z.enum([...deploymentRecordSchema.shape.state.options, "stopped"]),
});

export const workerStatusSchema = z.enum([
  /** All desired instances are ready and have the newest generation. */
  "running",
  /** Instances are starting, and no problem has occurred. */
  "starting",
  /** Instances of an older generation are being replaced. */
  "updating",
  /** The worker has a problem, which `problems` describes. */
  "degraded",
  "stopping",
  /** The worker was stopped or has a count of 0. */
  "stopped",
  /** A scheduled worker is between two runs. */
  "scheduled",
  /** A job has succeeded, or a service has exited with code 0 and will not be restarted. */
  "done",
  "failed",
  /** The worker was deleted, and its last instances are stopping. */
  "deleting",
]);

/** The stable address of a worker on one agent. */
export const addressViewSchema = z
  .object({
    /** The address as "host:port", or a domain as "https://name". */
    address: z.string(),
    /** The URL of a domain, with the port on which this agent listens. */
    url: z.string().optional(),
    /** When the domain's certificate expires. */
    expiresAt: time.optional(),
    agent: nameSchema,
    /** With `standby`, another agent on the same machine listens, and this one takes over from it. */
    state: z.enum(["listening", "standby", "failed"]),
    /** Why the agent cannot listen, or a problem with the domain's certificate. Otherwise empty. */
    message: z.string(),
  })
  .meta({ id: "Address" });

export const workerViewSchema = z
  .object({
    name: nameSchema,
    spec: shownSpecSchema,
    generation,
    /**
     * Mod revision of the worker's record, also sent as the ETag. Every change increases it,
     * including scaling.
     */
    revision: z.number().int(),
    stopped: z.boolean(),
    isInMaintenance: z.boolean().optional(),
    changedAt: time,
    changedBy: z.string(),
    status: workerStatusSchema,
    /** Desired number of instances. */
    wanted: z.number().int(),
    /** Number of instances that have a process, including those of older generations. */
    running: z.number().int(),
    /** Number of ready instances. */
    ready: z.number().int(),
    /** The generations that still have instances, but not the current settings. */
    outdated: z.array(generation).optional(),
    deployment: deploymentViewSchema.optional(),
    instances: z.array(instanceViewSchema),
    /** Where the kept directories are. Present once the worker is pinned to a machine. */
    data: dataRecordSchema.optional(),
    /** The stable address on each agent. Present if the worker has `expose` or `site`. */
    addresses: z.array(addressViewSchema).optional(),
    /**
     * Sentences that describe the worker's problems, most important first. The reason for a
     * rollback comes last. Empty if the worker is healthy.
     */
    problems: z.array(z.string()),
    /** The entry of `problems` that names the secrets that an automatic rollback has restored. */
    warning: z.string().optional(),
    /**
     * The entries of `problems` that are about instances in `backoff`, for clients that show a
     * countdown. `index` is the position in `problems`, and `text` is that entry without the delay.
     */
    backoffs: z
      .array(z.object({ index: z.number().int(), text: z.string(), restartAt: time }))
      .optional(),
    /** Last log lines of the failure behind `problems`, or of the last run if it failed. */
    lastWords: lastWordsSchema.optional(),
    /** The last 20 runs of a job or schedule, newest first. */
    runs: z.array(runViewSchema).optional(),
    /** When a schedule's next run is due. */
    nextRunAt: time.optional(),
  })
  .meta({ id: "Worker" });

export const workerListSchema = z
  .object({
    workers: z.array(workerViewSchema),
    /** Names of the workers that are not listed, because their record is invalid. */
    unreadable: z.array(nameSchema).optional(),
  })
  .meta({ id: "WorkerList" });

export const generationViewSchema = z
  .object({
    generation,
    at: time,
    by: z.string(),
    /** Free-text description of the change, such as "created", "changed" or "rolled back to 3". */
    reason: z.string(),
    /** The Git commit of the directory that the code was deployed from. */
    commit: gitCommitSchema.optional(),
    /** Whether this is the generation that is running or being rolled out. */
    isCurrent: z.boolean(),
    /** Differences from the previous generation, such as "run.command: [...] -> [...]". */
    changes: z.array(z.string()),
    spec: shownSpecSchema,
  })
  .meta({ id: "Generation" });

/** Response to GET /manage/workers/:name/history. The newest generation comes first. */
export const historyViewSchema = z
  .object({ name: nameSchema, generations: z.array(generationViewSchema) })
  .meta({ id: "History" });

/**
 * Response to GET /manage/workers/:name/why. It explains why the worker is not in its desired
 * state.
 */
export const whyViewSchema = z
  .object({
    name: nameSchema,
    status: workerStatusSchema,
    /** Sentences in order of importance. For a healthy worker, a single sentence says so. */
    reasons: z.array(z.string()),
    lastWords: lastWordsSchema.optional(),
    /** The worker's most recent events, newest first. */
    events: z.array(eventViewSchema),
  })
  .meta({ id: "Why" });

// Jobs.

/** A worker that has the kind `job` or a schedule. */
export const jobViewSchema = z
  .object({
    name: nameSchema,
    status: workerStatusSchema,
    schedule: workerSpecSchema.shape.schedule,
    nextRunAt: time.optional(),
    /** The job's runs, newest first. */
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
     * A `draining` agent still has instances, and a `drained` agent has none. A `lost` agent
     * disappeared without releasing its instances, and the fields of its record are absent.
     */
    state: z.enum(["ready", "draining", "drained", "lost"]),
    drain: drainRecordSchema.optional(),
    /** Remedy for a lost agent that may be alive but rejected by the store. */
    advice: z.string().optional(),
    /** The start of its server's last complete backup. */
    backedUpAt: z.number().optional(),
    /** When a trial restore of that server's backup last succeeded. */
    restoreTestedAt: z.number().optional(),
    /** Present if that server's last backup has failed, the next is overdue or some are damaged. */
    backupProblem: z.string().optional(),
    instances: z.array(instanceViewSchema),
    /** Total CPU that the agent's instances have reserved, in cores. */
    reservedCpu: z.number(),
    reservedMemoryBytes: z.number(),
  })
  .meta({ id: "Agent" });
export const agentListSchema = z
  .object({ agents: z.array(agentViewSchema) })
  .meta({ id: "AgentList" });

export type ErrorReply = z.output<typeof errorReplySchema>;
export type InstanceView = z.output<typeof instanceViewSchema>;
export type WorkerStatus = z.output<typeof workerStatusSchema>;
export type WorkerView = z.output<typeof workerViewSchema>;
export type WorkerList = z.output<typeof workerListSchema>;
export type GenerationView = z.output<typeof generationViewSchema>;
export type HistoryView = z.output<typeof historyViewSchema>;
export type WhyView = z.output<typeof whyViewSchema>;
export type DeploymentView = z.output<typeof deploymentViewSchema>;
export type RunView = z.output<typeof runViewSchema>;
export type JobView = z.output<typeof jobViewSchema>;
export type AgentView = z.output<typeof agentViewSchema>;
export type AgentList = z.output<typeof agentListSchema>;
export type EventView = z.output<typeof eventViewSchema>;
