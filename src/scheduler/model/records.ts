// What lies under the scheduler's keys, beside the workers' specifications: who wrote it is said at each. Times are
// milliseconds since 1970 by the writer's clock, and serve people: no decision compares those of two machines.

import { z } from "zod";
import { nameSchema, slotSchema } from "./names.ts";
import { workerSpecSchema } from "./worker-spec.ts";

/** What a Date can hold. */
const time = z.number().int().min(0).max(8_640_000_000_000_000);
const generation = z.number().int().min(1);

/** What a process printed before it failed, without the values of its secrets. */
const lastLines = z.array(z.string()).optional();

/** The same, and whose they are: "demo/0". */
export const lastWordsSchema = z.object({ instance: z.string(), lines: z.array(z.string()) });

/** Desired. Written by Transfers and the command line; the planner reads it. */
export const workerRecordSchema = z.object({
  spec: workerSpecSchema,
  /** Counts the changes of what runs; a change of `count` or `stopped` alone leaves it as it is. */
  generation,
  /** Wanted, but not now. */
  stopped: z.boolean().default(false),
  /** After a roll-back: instances of this earlier generation are what is wanted, and stay. */
  sameAs: generation.optional(),
  changedAt: time,
  changedBy: z.string(),
});

/** Whether instances and results of this generation count as the worker's current ones. */
export function isCurrent(record: WorkerRecord, generation: number | undefined): boolean {
  return (
    generation !== undefined && (generation === record.generation || generation === record.sameAs)
  );
}

/** Revisions of earlier generations are deleted. */
export const generationsKept = 50;

/** One for each generation: what a roll-back goes back to. Written together with the worker's record. */
export const revisionRecordSchema = z.object({
  spec: workerSpecSchema,
  generation,
  at: time,
  by: z.string(),
  /** "created", "changed", "rolled back to 3", "restarted" ... */
  reason: z.string(),
});

/** How far the newest generation has come. Written by the planner. */
export const deploymentRecordSchema = z.object({
  generation,
  state: z.enum(["rolling", "succeeded", "failed", "rolled-back"]),
  startedAt: time,
  /** The last time that something moved on. */
  progressAt: time,
  /** The last generation that succeeded: where an automatic roll-back goes. */
  goodGeneration: generation.optional(),
  /** The generation that failed, when this one takes it back by itself: not done a second time in a row. */
  takesBack: generation.optional(),
  /** How many instances of it have proved to be well so far: when it grows, the deadline begins anew. */
  healthy: z.number().int().default(0),
  message: z.string().default(""),
  /** Why nothing rolls: no instance is wanted, or it waits for other workers. The deadline begins anew afterwards. */
  halted: z.enum(["stopped", "waiting"]).optional(),
  /** The generation of each direct and indirect dependency when this deployment began. */
  dependencies: z.record(z.string(), generation).optional(),
  /** For a service with dependencies: the oldest generation that had instances most recently. Null after a stop. */
  serving: generation.nullable().optional(),
  /** Of the instance that made it fail, or made the generation fail that it takes back. */
  lastWords: lastWordsSchema.optional(),
  /** How earlier generations ended, the last twenty, oldest first. */
  history: z
    .array(
      z.object({
        generation,
        state: z.enum(["succeeded", "failed", "rolled-back", "replaced"]),
        at: time,
        message: z.string(),
      }),
    )
    .default([]),
});

/**
 * Which runs of a schedule have been decided upon, each once, whoever plans. Written by the planner, only where it is as
 * it was read. Seconds since 1970.
 */
export const scheduleRecordSchema = z.object({
  /** Of the worker. Another one begins anew: what was due before it is not its own. */
  generation,
  /** Whatever was due up to here was begun or left out. */
  decidedUntil: time,
  /** Runs that are not over yet, by when they were due. */
  runs: z.array(time),
});

const finalExitSchema = z.object({
  succeeded: z.boolean(),
  exitCode: z.number().int().optional(),
  signal: z.string().optional(),
});

/**
 * Records that an agent has stopped restarting a service's instance. Unless the record is `final`, the planner places
 * the slot again after a delay, preferably on another agent. Written by the planner.
 */
export const setbackRecordSchema = z.object({
  generation,
  /** How often in a row. */
  count: z.number().int().min(1),
  agent: nameSchema,
  at: time,
  message: z.string().default(""),
  lastLines,
  /** Present if the restart policy forbids another start in this generation. */
  final: finalExitSchema.optional(),
});

/** One machine. Written by its Agent, on its lease: while the key is there, the Agent's work is its own. */
export const agentRecordSchema = z.object({
  name: nameSchema,
  /** Drawn once for a data folder: tells two agents of one name apart. */
  identity: z.string(),
  host: z.string(),
  version: z.string(),
  platform: z.string(),
  labels: z.record(z.string(), z.string()),
  startedAt: time,
  reportedAt: time,
  cpus: z.number(),
  memoryBytes: z.number(),
  /** From 0 to 1, of all cores. */
  cpuUsed: z.number(),
  memoryUsedBytes: z.number(),
  diskBytes: z.number(),
  diskUsedBytes: z.number(),
  load: z.tuple([z.number(), z.number(), z.number()]),
});

/**
 * As whom an agent comes to the store. Stays when the agent is not heard any more: then it tells whether the agent may be
 * refused, and live (see agent/cut-off.ts). Written by the agent with its record, deleted by it or by the planner.
 */
export const accessRecordSchema = z.object({
  /** "": as nobody. */
  user: z.string(),
  /** For so long its workers may run on after it was refused last. */
  leaseTtlMs: z.number().default(0),
  /** As whom it was refused before it was let in again. */
  refusedAs: z.string().optional(),
});

/** Desired: no new work for this agent, and what it has moves elsewhere. Written by Transfers. */
export const drainRecordSchema = z.object({
  since: time,
  by: z.string(),
  reason: z.string().default(""),
  /** The agent was not heard then: its machine is gone for good, and others may have its work. */
  isGone: z.boolean().optional(),
});

/**
 * Who has a slot. Created by the planner, only where there was none, in one transaction with the order. Its create
 * revision is the fencing token of the instance. There as long as the slot may still have a process somewhere.
 */
export const claimRecordSchema = z.object({ agent: nameSchema });

/**
 * What one agent is to run. Written by the planner. To end it, the planner sets `stop`; the agent stops the processes
 * and then deletes order and claim. Only the order of an agent that is lost is deleted by the planner.
 */
export const orderRecordSchema = z.object({
  worker: nameSchema,
  slot: slotSchema,
  spec: workerSpecSchema,
  generation,
  stop: z.boolean().default(false),
  /** Counts restarts that somebody asked for: when it grows, the agent restarts the processes. */
  restarts: z.number().int().default(0),
});

export const phaseSchema = z.enum([
  "starting",
  "running",
  /** Ended; waits before it starts again. */
  "backoff",
  "stopping",
  /** Too many restarts, or it could not be started. */
  "failed",
]);

/** Observed. Written by the agent, on its lease. */
export const stateRecordSchema = z.object({
  worker: nameSchema,
  slot: slotSchema,
  generation,
  phase: phaseSchema,
  ready: z.boolean(),
  /** Since when it has been ready without a break. */
  readySince: time.optional(),
  pid: z.number().int().optional(),
  startedAt: time.optional(),
  restarts: z.number().int().default(0),
  /** Of the last process that ended. */
  exitCode: z.number().int().optional(),
  signal: z.string().optional(),
  lastLines,
  /** During `backoff`: when it starts again. */
  restartAt: time.optional(),
  /** It has ended with 0, and is not to start again. */
  isDone: z.boolean().optional(),
  /** With phase `failed`: the machine lacked the memory or disk space to start it, so the program did not run. */
  lacksResources: z.boolean().optional(),
  /** In words: why it is not ready, or what went wrong. */
  message: z.string().default(""),
  cpuUsed: z.number().default(0),
  memoryBytes: z.number().default(0),
  /** From 0 to 1, as the worker reports it. */
  progress: z.number().min(0).max(1).optional(),
});

/** How a job's instance ended for good. Written by the agent, in the transaction that deletes order and claim. */
export const resultRecordSchema = z.object({
  worker: nameSchema,
  slot: slotSchema,
  generation,
  agent: nameSchema,
  succeeded: z.boolean(),
  exitCode: z.number().int().optional(),
  signal: z.string().optional(),
  startedAt: time.optional(),
  endedAt: time,
  message: z.string().default(""),
  lastLines,
});

/** What happened, for people. Written by whoever did it, on a lease of a day. */
export const eventRecordSchema = z.object({
  at: time,
  kind: z.string(),
  worker: z.string().optional(),
  agent: z.string().optional(),
  slot: z.string().optional(),
  /** Whole sentences. */
  message: z.string(),
});

/** What all questions to an agent have. */
const requestSchema = z.object({
  /** The request's lease, on which the answers go. Hexadecimal. */
  lease: z.string(),
  /** Chunks may be compressed: each stays in the store's history until that is compacted. */
  gzip: z.boolean().optional(),
});

/** Somebody wants to read an instance's log. Written by a Transfer, on a lease of its own. */
export const logRequestSchema = requestSchema.extend({
  worker: nameSchema,
  slot: slotSchema,
  /** How many of the last lines come first. */
  lines: z.number().int().min(0).max(100_000),
  follow: z.boolean(),
  /** All that is kept, instead of the last lines. */
  all: z.boolean().optional(),
  /** The log of standard error, where that is apart. */
  stderr: z.boolean().optional(),
  /** Only lines with this text count, in whatever letter case. */
  search: z.string().max(1000).optional(),
  /** How far the agent has answered. Written by it with each answer: so it goes on there when it was started again. */
  position: z.number().int().min(0).optional(),
});

/** Somebody wants to know what a worker has used on a machine; without one, the whole machine. See usage.ts. */
export const usageRequestSchema = requestSchema.extend({
  worker: nameSchema.optional(),
  span: z.enum(["hour", "day"]),
});

/** That an agent has a log of this instance, and its last lines. Written by the agent, on a lease that outlasts it. */
export const tailRecordSchema = z.object({
  worker: nameSchema,
  slot: slotSchema,
  agent: nameSchema,
  at: time,
  lines: z.array(z.string()),
  /** Where standard error is apart. */
  errorLines: z.array(z.string()).optional(),
  /** How the instance was when it ended; missing while it is there. */
  end: z.enum(["well", "unwell"]).optional(),
});

export type AgentRequest = z.output<typeof requestSchema>;
export type UsageRequest = z.output<typeof usageRequestSchema>;
export type TailRecord = z.output<typeof tailRecordSchema>;
export type LastWords = z.output<typeof lastWordsSchema>;
export type WorkerRecord = z.output<typeof workerRecordSchema>;
export type RevisionRecord = z.output<typeof revisionRecordSchema>;
export type DeploymentRecord = z.output<typeof deploymentRecordSchema>;
export type ScheduleRecord = z.output<typeof scheduleRecordSchema>;
export type SetbackRecord = z.output<typeof setbackRecordSchema>;
export type FinalExit = z.output<typeof finalExitSchema>;
export type AgentRecord = z.output<typeof agentRecordSchema>;
export type AccessRecord = z.input<typeof accessRecordSchema>;
export type DrainRecord = z.output<typeof drainRecordSchema>;
export type ClaimRecord = z.output<typeof claimRecordSchema>;
export type OrderRecord = z.output<typeof orderRecordSchema>;
export type Phase = z.output<typeof phaseSchema>;
export type StateRecord = z.output<typeof stateRecordSchema>;
export type ResultRecord = z.output<typeof resultRecordSchema>;
export type EventRecord = z.output<typeof eventRecordSchema>;
export type LogRequest = z.output<typeof logRequestSchema>;
