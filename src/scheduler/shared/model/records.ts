// Schemas of the records under the scheduler's keys. Times are milliseconds since the Unix epoch on
// the writer's clock. They are for display, and no decision compares the times of two machines.

import { z } from "zod";
import { gitCommitSchema } from "./artifact.ts";
import { nameSchema, slotSchema } from "./names.ts";
import { derivedSchema } from "./processes.ts";
import { workerSpecSchema } from "./worker-spec.ts";

/** A timestamp within the range of a Date. */
export const timeSchema = z.number().int().min(0).max(8_640_000_000_000_000);
const generation = z.number().int().min(1);

/** The last lines that a process printed before it failed, with secrets redacted. */
const lastLines = z.array(z.string()).optional();

/** The last lines of a failed process, and the id of its instance, such as "demo/0". */
export const lastWordsSchema = z.object({ instance: z.string(), lines: z.array(z.string()) });

/**
 * The desired state of a worker. Transfers and the command line write it, and the planner reads it.
 */
export const workerRecordSchema = z.object({
  spec: workerSpecSchema,
  /** Incremented by each change that replaces the instances, so not by `count` or `stopped`. */
  generation,
  /** While present, the app's sites answer with this HTML page, or a default one if it is empty. */
  maintenance: z.string().max(65_536).optional(),
  /** A stopped worker keeps its specification but has no instances. */
  stopped: z.boolean().default(false),
  /**
   * Set by a rollback, and by a change of `processes` alone. Instances of this earlier generation
   * count as current. A rollback that keeps newer settings names its own, so it replaces them all.
   */
  sameAs: generation.optional(),
  /** Set by a rollback: `sameAs`, and the generations that it restored if it was a rollback too. */
  restores: z.array(generation).optional(),
  /** The secrets whose earlier values an automatic rollback has restored, until a user sets them. */
  revertedSecrets: z.array(z.string()).optional(),
  /** The secrets that were last set or removed without new code. See plan/rollback-spec.ts. */
  separateSecrets: z.array(z.string()).optional(),
  /** Whether the artifact is stored as shared chunks, which earlier agents cannot read. */
  hasSharedCode: z.boolean().optional(),
  /** The patterns that the next deploy of a directory omits. */
  exclude: z.array(z.string()).optional(),
  /** The id of the last `portal deploy --rebuild`. See changes/code-source.ts. */
  rebuildId: z.string().max(64).optional(),
  derived: derivedSchema.optional(),
  changedAt: timeSchema,
  changedBy: z.string(),
});

/** Whether instances and results of this generation count as the worker's current ones. */
export function isCurrent(record: WorkerRecord, generation: number | undefined): boolean {
  if (generation === undefined) return false;
  if (generation === record.generation || generation === record.sameAs) return true;
  return record.restores?.includes(generation) ?? false;
}

/**
 * Returns the `restores` field for a rollback to `target`. After two rollbacks in a row, the
 * instances still have the generation that the first one restored.
 */
export function restoredBy(target: Pick<RevisionRecord, "generation" | "restores">): number[] {
  return [target.generation, ...(target.restores ?? []).slice(-generationsKept)];
}

/** Number of generations whose revision records are kept. */
export const generationsKept = 50;

/**
 * The specification of one generation, for history and rollbacks. It is written together with the
 * worker's record.
 */
export const revisionRecordSchema = z.object({
  spec: workerSpecSchema,
  generation,
  at: timeSchema,
  by: z.string(),
  /**
   * Free-text description of the change, such as "created", "changed", "restarted" or "rolled back
   * to 3". worker-history.ts and roll-back.ts recognize "rolled back to N", "redeployed" and
   * "changed, overriding FIELDS", so these must stay.
   */
  reason: z.string(),
  commit: gitCommitSchema.optional(),
  hasSharedCode: z.boolean().optional(),
  /** Whether this deploy has chosen `stop-first` for kept data. See tokens/compat/dropped-order.ts. */
  hasChosenOrder: z.boolean().optional(),
  /** The `restores` field of the worker's record in this generation. */
  restores: z.array(generation).optional(),
});

/** The rollout progress of the newest generation. The planner writes it. */
export const deploymentRecordSchema = z.object({
  generation,
  state: z.enum(["rolling", "succeeded", "failed", "rolled-back"]),
  startedAt: timeSchema,
  /** When the deployment last made progress. */
  progressAt: timeSchema,
  /** The last generation that succeeded. It is the target of an automatic rollback. */
  goodGeneration: generation.optional(),
  /**
   * Present during `update.rollBackWindowMs`. It holds the generation to roll back to, and the
   * restart counts by slot at the time of the success.
   */
  fallback: z.object({ generation, restarts: z.record(z.string(), z.number()) }).optional(),
  /**
   * If this generation is an automatic rollback, the generation that failed. A rollback is rolled
   * back automatically only if it has kept newer secrets.
   */
  takesBack: generation.optional(),
  /**
   * Number of instances that have become healthy so far. Each increase resets the progress
   * deadline.
   */
  healthy: z.number().int().default(0),
  message: z.string().default(""),
  /**
   * Why the rollout is paused: no instances are wanted, or it waits for a dependency, a build, the
   * release command or another process. The deadline restarts when it resumes.
   */
  halted: z.enum(["stopped", "waiting"]).optional(),
  /** The generation of each direct and indirect dependency when this deployment began. */
  dependencies: z.record(z.string(), generation).optional(),
  /**
   * The oldest generation that had instances most recently, or null after a stop. Only services
   * with dependencies or a release command have it.
   */
  serving: generation.nullable().optional(),
  /**
   * Last log lines of the instance that caused this deployment to fail, or that caused this
   * rollback.
   */
  lastWords: lastWordsSchema.optional(),
  /** Outcomes of the last 20 earlier generations, oldest first. */
  history: z
    .array(
      z.object({
        generation,
        state: z.enum(["succeeded", "failed", "rolled-back", "replaced"]),
        at: timeSchema,
        message: z.string(),
      }),
    )
    .default([]),
});

/**
 * Tracks which runs of a schedule have been started or skipped. The planner updates it by
 * compare-and-swap, so each run is decided once even if the leader changes. Times are seconds since
 * the Unix epoch.
 */
export const scheduleRecordSchema = z.object({
  /** The worker's generation. A new generation does not make up runs that were due before it. */
  generation,
  /** All runs that were due up to this time have been started or skipped. */
  decidedUntil: timeSchema,
  /** Due times of the unfinished runs. */
  runs: z.array(timeSchema),
  /**
   * Counts the consecutive runs that did not take place or finish. The last one was left out for
   * an `overlap`, was too `late` to be started, was `replaced` by its successor, or waits for a
   * `dependency`.
   */
  misses: z
    .object({
      count: z.number().int().min(1),
      cause: z.enum(["overlap", "late", "replaced", "dependency"]),
      /** The due time of the last run that was counted while it waited for a dependency. */
      until: timeSchema.optional(),
    })
    .optional(),
});

const finalExitSchema = z.object({
  succeeded: z.boolean(),
  exitCode: z.number().int().optional(),
  signal: z.string().optional(),
});

/**
 * Records that an agent has stopped restarting a service's instance. Unless the record is `final`,
 * the planner places the slot again after a delay, preferably on another agent. Written by the
 * planner.
 */
export const setbackRecordSchema = z.object({
  generation,
  /** Number of consecutive failures. */
  count: z.number().int().min(1),
  agent: nameSchema,
  at: timeSchema,
  message: z.string().default(""),
  lastLines,
  /** Present if the restart policy forbids another start in this generation. */
  final: finalExitSchema.optional(),
});

/**
 * One machine. Its Agent writes the record on its lease, and owns its slots as long as the key
 * exists.
 */
export const agentRecordSchema = z.object({
  name: nameSchema,
  /** Generated once for each data directory. It distinguishes two agents with the same name. */
  identity: z.string(),
  host: z.string(),
  version: z.string(),
  platform: z.string(),
  /** The newer fields of a specification that this agent supports. See `agentFeatures`. */
  features: z.array(z.string()).optional(),
  labels: z.record(z.string(), z.string()),
  startedAt: timeSchema,
  reportedAt: timeSchema,
  cpus: z.number(),
  memoryBytes: z.number(),
  /** CPU utilization of the whole machine, from 0 to 1. */
  cpuUsed: z.number(),
  memoryUsedBytes: z.number(),
  diskBytes: z.number(),
  diskUsedBytes: z.number(),
  diskFreeBytes: z.number().optional(),
  load: z.tuple([z.number(), z.number(), z.number()]),
});

/**
 * The store user that an agent connects as. The agent writes the record, and it or the planner deletes it.
 * It outlives the lease, so that the planner can recognize a rejected agent (see lease/lease-watchdog.ts).
 */
export const accessRecordSchema = z.object({
  /** Empty for an anonymous agent. */
  user: z.string(),
  /** How long the agent's workers may keep running after its last rejected request. */
  leaseTtlMs: z.number().default(0),
  /** The user as which the agent was rejected before it registered again. */
  refusedAs: z.string().optional(),
  /** If the only member is on the agent's machine, a Raft term in which the lease was renewed. */
  memberTerm: z.number().optional(),
  /** Set by the planner once it has queued an alert about the loss of the agent. */
  isReported: z.boolean().optional(),
});

/**
 * Marks an agent as drained: it gets no new instances, and its services move elsewhere. Transfers
 * and the command line write it.
 */
export const drainRecordSchema = z.object({
  since: timeSchema,
  by: z.string(),
  reason: z.string().default(""),
  /**
   * True if the agent was not registered when it was drained. Its machine is then assumed to be
   * gone, and its claims may be released.
   */
  isGone: z.boolean().optional(),
});

/**
 * Records which agent owns a slot. The planner creates it together with the order, and only if no
 * claim exists. Its create revision is the instance's fencing token. It exists as long as the slot
 * may have a process anywhere. assignment/first-start.ts explains `isStarted`.
 */
export const claimRecordSchema = z.object({ agent: nameSchema, isStarted: z.boolean().optional() });

/**
 * Instructs one agent to run an instance. The planner writes it, and sets `stop` to end the
 * instance. The agent then stops the processes and deletes the order and the claim. The planner
 * deletes an order only if its agent is lost.
 */
export const orderRecordSchema = z.object({
  worker: nameSchema,
  slot: slotSchema,
  spec: workerSpecSchema,
  generation,
  stop: z.boolean().default(false),
  /** Counts requested restarts. The agent restarts the processes whenever it increases. */
  restarts: z.number().int().default(0),
  /** Asks the planner to move the instance to another agent. See plan/moves.ts. */
  move: z.boolean().optional(),
  /** Equals `generation` once that of a site has been deployed. See plan/proven-orders.ts. */
  provenGeneration: generation.optional(),
});

export const phaseSchema = z.enum([
  "starting",
  "running",
  /** The process has exited, and the agent is waiting to restart it. */
  "backoff",
  "stopping",
  /** The process has failed, and its agent will not restart it. */
  "failed",
]);

/** The observed state of an instance. The agent writes it on its lease. */
export const stateRecordSchema = z.object({
  worker: nameSchema,
  slot: slotSchema,
  generation,
  phase: phaseSchema,
  ready: z.boolean(),
  /** Start of the current period of uninterrupted readiness. */
  readySince: timeSchema.optional(),
  /** With `ready`: the readiness check has not yet kept passing for `update.healthyMs`. */
  isUnconfirmed: z.boolean().optional(),
  /** With `ready`: why the instance seems unable to respond. See health/default-check.ts. */
  suspicion: z.string().optional(),
  pid: z.number().int().optional(),
  /** The ports that the agent has assigned, by name. */
  ports: z.record(z.string(), z.number().int()).optional(),
  /** The host at which other machines reach those ports. */
  host: z.string().optional(),
  startedAt: timeSchema.optional(),
  restarts: z.number().int().default(0),
  /** Exit code of the last process that exited. */
  exitCode: z.number().int().optional(),
  signal: z.string().optional(),
  lastLines,
  /** During `backoff`: the time of the next start. */
  restartAt: timeSchema.optional(),
  /**
   * During `backoff`: why the last process exited. Unlike `message`, it omits the delay. Earlier
   * agents do not write it.
   */
  backoffCause: z.string().optional(),
  /** True if the process exited with code 0 and will not be restarted. */
  isDone: z.boolean().optional(),
  /**
   * With phase `failed`: the machine lacked the memory or disk space to start it, so the program
   * did not run.
   */
  lacksResources: z.boolean().optional(),
  /**
   * With phase `starting`: the agent cannot start it, for example because a secret is missing.
   * With phase `running`: the agent is not permitted to publish it.
   */
  isBlocked: z.boolean().optional(),
  /** True while the agent installs a release that has a build command. */
  isBuilding: z.boolean().optional(),
  /** True while the agent installs any other release from the store, or has not begun the build. */
  isInstalling: z.boolean().optional(),
  /** The first digits of the checksum of the artifact that the instance runs. */
  release: z.string().optional(),
  /** Set if the instance keeps running because its next generation cannot be installed or reloaded. */
  refusal: z.object({ generation, message: z.string() }).optional(),
  /** Free text that explains why the instance is not ready, or what went wrong. */
  message: z.string().default(""),
  cpuUsed: z.number().default(0),
  memoryBytes: z.number().default(0),
  /** Progress that the worker has reported, from 0 to 1. */
  progress: z.number().min(0).max(1).optional(),
});

/**
 * The final result of a job's instance. The agent writes it in the transaction that deletes the
 * order and the claim.
 */
export const resultRecordSchema = z.object({
  worker: nameSchema,
  slot: slotSchema,
  generation,
  agent: nameSchema,
  succeeded: z.boolean(),
  exitCode: z.number().int().optional(),
  signal: z.string().optional(),
  startedAt: timeSchema.optional(),
  endedAt: timeSchema,
  message: z.string().default(""),
  lastLines,
  /** Identifies the code and the command line of a release command. */
  releaseKey: z.string().optional(),
  /** Set by the planner once it has queued an alert about the failure. */
  isReported: z.boolean().optional(),
});

/** An informational event. The component that acted writes it, on a lease of one day. */
export const eventRecordSchema = z.object({
  at: timeSchema,
  kind: z.string(),
  worker: z.string().optional(),
  agent: z.string().optional(),
  slot: z.string().optional(),
  /** Human-readable description of the event. */
  message: z.string(),
});

/**
 * Records that an agent has a log of an instance, and holds its last lines. The agent writes it on
 * a lease that outlives the agent.
 */
export const tailRecordSchema = z.object({
  worker: nameSchema,
  slot: slotSchema,
  agent: nameSchema,
  at: timeSchema,
  lines: z.array(z.string()),
  /** Present if standard error has a separate log. */
  errorLines: z.array(z.string()).optional(),
  /** Whether the instance was healthy when it ended. Absent while the instance exists. */
  end: z.enum(["well", "unwell"]).optional(),
});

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
export type OrderRecord = z.output<typeof orderRecordSchema>;
export type StateRecord = z.output<typeof stateRecordSchema>;
export type ResultRecord = z.output<typeof resultRecordSchema>;
export type EventRecord = z.output<typeof eventRecordSchema>;
