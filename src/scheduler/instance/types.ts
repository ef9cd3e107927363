// What an agent and one instance that it runs have to do with each other. The agent knows the store, the lease and
// the orders; the instance knows processes, checks, restarts and log files, and nothing of the store.

import type { ResultRecord, StateRecord } from "../model/records.ts";
import type { WorkerSpec } from "../model/worker-spec.ts";

export interface InstanceOptions {
  readonly worker: string;
  readonly slot: string;
  readonly generation: number;
  readonly spec: WorkerSpec;
  /** Complete but for what the agent's own process has: the spec's variables, secrets, configuration, PORTAL_*. */
  readonly environment: Readonly<Record<string, string>>;
  /** Its own, and there already: `log` with its rotated files, and `run.json`. Stays the same over generations. */
  readonly folder: string;
  /** The create revision of its claim. */
  readonly fencingToken: number;
  /** The `restarts` of the order that this follows: kept in run.json, so that none is carried out twice. */
  readonly restartsAsked: number;
}

/** What is reported of an instance. `cpuUsed`: 1 is one whole core. */
export type InstanceFacts = Readonly<Omit<StateRecord, "worker" | "slot" | "generation">>;

/** How it ended for good. */
export type InstanceOutcome = Readonly<
  Pick<
    ResultRecord,
    "succeeded" | "exitCode" | "signal" | "startedAt" | "endedAt" | "message" | "lastLines"
  > &
    Pick<StateRecord, "lacksResources">
>;

export interface LogTail {
  readonly lines: string[];
  /** Where standard error is apart. */
  readonly errorLines?: string[];
}

export interface Instance {
  /** A new object whenever something has changed. */
  readonly facts: InstanceFacts;
  /**
   * Resolves, once, when it ends without having been stopped and is not started again: a job that is done, or anything
   * that may not be restarted (any more). Nothing of the process group lives then. Never rejects.
   */
  readonly ended: Promise<InstanceOutcome>;
  /** Starts the processes. A program that can not be started is a fact ("failed", "backoff"), not an exception. */
  start(): void;
  /**
   * Instead of `start`: takes up the process that run.json names, if it is the same one (pid, start time, boot id,
   * generation, fencing token). False: there is none, nothing of an earlier one lives, and `start` may be called.
   */
  adopt(): Promise<boolean>;
  /** Stops and starts again, at once and without counting as a failure. `restartsAsked`: see InstanceOptions. */
  restart(restartsAsked: number): void;
  /**
   * Asks the processes to end, and kills what is left after `graceMs` (default: as the spec says; 0: at once). Resolves
   * when nothing of it lives. May be called again, with less time.
   */
  stop(graceMs?: number): Promise<void>;
  /** Its last lines, as far as they may go into the store. Never rejects. */
  readTail(): Promise<LogTail>;
  /** Reads how much of the machine it uses: `facts` has it then. */
  sample(): Promise<void>;
  /** New values of the configuration keys: for later starts, and told to the worker. */
  configure(values: Readonly<Record<string, string>>): void;
  /** What the worker has said on its channel. */
  receive(message: WorkerMessage): void;
}

/** What an instance needs of its agent. */
export interface InstanceHost {
  /** Aborts when the processes are to run on for the next agent: nothing is done to them, and no timer or file stays. */
  readonly left: AbortSignal;
  /** `facts` has changed. */
  changed(): void;
  /**
   * Asked at the last moment before a process begins. False when others may have the work by now: an agent that stood
   * still finds that out only when its timers come, and a start that was due may come first.
   */
  mayBegin(): boolean;
  /** Tells all processes of the instance that listen on the channel. */
  send(message: AgentMessage): void;
}

/** With clock, disk, processes and network bound already. */
export type CreateInstance = (options: InstanceOptions, host: InstanceHost) => Instance;

/** On PORTAL_CHANNEL, one JSON object a line; the agent has checked them. */
export type WorkerMessage =
  | { readonly type: "ready" }
  | { readonly type: "heartbeat" }
  | { readonly type: "progress"; readonly value?: number; readonly text?: string };

export type AgentMessage =
  | { readonly type: "configuration"; readonly values: Readonly<Record<string, string>> }
  | { readonly type: "stopping"; readonly graceMs: number };
