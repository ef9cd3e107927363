// The interface between an agent and one of its instances. The agent deals with the store, the
// lease and orders. The instance deals with processes, checks, restarts and log files, and knows
// nothing about the store.

import type { AttachOptions } from "../../../io/process/attachment.ts";
import type { ResultRecord, StateRecord } from "../../shared/model/records.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import type {
  AgentMessage,
  ReloadRequest,
  WorkerMessage,
} from "../../shared/protocols/worker-messages.ts";

export interface InstanceOptions {
  readonly worker: string;
  readonly slot: string;
  readonly generation: number;
  readonly spec: WorkerSpec;
  /**
   * The specification's variables, secrets and configuration, and PORTAL_*. The inherited
   * environment is added later.
   */
  readonly environment: Readonly<Record<string, string>>;
  /**
   * The instance's existing directory, which holds its logs and run.json. It stays the same across
   * generations.
   */
  readonly folder: string;
  /** Create revision of the instance's claim. */
  readonly fencingToken: number;
  /**
   * The order's `restarts` counter. It is saved in run.json, so that no requested restart is
   * performed twice.
   */
  readonly restartsAsked: number;
  /** Connects the standard streams of a job to a console instead of its log. */
  readonly attachment?: AttachOptions;
}

/** The reported status of an instance. A `cpuUsed` of 1 is one full core. */
export type InstanceFacts = Readonly<Omit<StateRecord, "worker" | "slot" | "generation">> & {
  /** Until a reload has succeeded, the generation that the cluster had before. */
  readonly generation?: number | undefined;
};

/** The final result of an instance that will not be restarted. */
export type InstanceOutcome = Readonly<
  Pick<
    ResultRecord,
    "succeeded" | "exitCode" | "signal" | "startedAt" | "endedAt" | "message" | "lastLines"
  > &
    Pick<StateRecord, "lacksResources">
>;

export interface LogTail {
  readonly lines: string[];
  /** Present if standard error has a separate log. */
  readonly errorLines?: string[];
}

export interface Instance {
  /** The current status. Every change replaces the object. */
  readonly facts: InstanceFacts;
  /**
   * Resolves when the instance has exited unprompted and will not restart, because it is a finished
   * job or its restart policy forbids that. All its processes are dead by then. Never rejects.
   */
  readonly ended: Promise<InstanceOutcome>;
  /**
   * Starts the processes. A failure to start is reported through the phase ("failed" or "backoff"),
   * not thrown.
   */
  start(): void;
  /**
   * Adopts the process that run.json names if its pid, start time, boot id, generation and fencing
   * token match. Returns false otherwise. All processes of earlier runs are then dead, and the
   * caller may call `start`. With `mayReload`, it also adopts a cluster of another generation, and
   * replaces its processes one at a time.
   */
  adopt(mayReload?: boolean): Promise<boolean>;
  /** Whether an instance with `spec` could adopt and reload this instance's processes. */
  canReload(spec: WorkerSpec): boolean;
  /**
   * Restarts the instance immediately, without counting a failure. See
   * `InstanceOptions.restartsAsked`.
   */
  restart(restartsAsked: number): void;
  /**
   * Asks the processes to stop, and kills those that remain after `graceMs`, which defaults to
   * `stop.timeoutMs`. Resolves when all are dead. A later call can shorten the grace period.
   */
  stop(graceMs?: number): Promise<void>;
  /**
   * Sends a signal to the program, or to all processes of a cluster, and returns their pids. The
   * list is empty if the instance has no process. Rejects if the signal cannot be sent.
   */
  signal(signal: NodeJS.Signals): Promise<number[]>;
  /** Returns the last log lines that may be copied to the store. Never rejects. */
  readTail(): Promise<LogTail>;
  /** Measures CPU and memory usage, and updates `facts`. */
  sample(): Promise<void>;
  /** Sets new values of the configuration keys, which later runs get in their environment. */
  configure(values: Readonly<Record<string, string>>): void;
  /** Handles a message from the worker's channel. */
  receive(message: WorkerMessage): void;
}

/** The services that an agent provides to an instance. */
export interface InstanceHost {
  /**
   * Aborts when the agent detaches. The processes keep running for the next agent, and the instance
   * releases its timers and files.
   */
  readonly detached: AbortSignal;
  /** Called after `facts` has changed. */
  changed(): void;
  /** Logs a problem that the facts do not show. With `eventKind`, it also becomes an event. */
  warn(message: string, eventKind?: "killed"): void;
  /** Called before each launch. Rejects with the reason while the program must not start. */
  prepareStart?(): Promise<void> | undefined;
  /**
   * Called just before a program starts. Returns false if the slot may have been reassigned. An
   * agent that was paused notices that only when its timers fire, and an overdue restart could fire
   * first.
   */
  mayBegin(): boolean;
  /** Whether a deployment of the instance's generation has succeeded. */
  isProven?(): boolean;
  /** Sends a message to all processes of the instance that are connected to its channel. */
  send(message: AgentMessage | ReloadRequest): void;
}

/** Creates an instance. The clock, disk, processes and network are already bound. */
export type CreateInstance = (options: InstanceOptions, host: InstanceHost) => Instance;
