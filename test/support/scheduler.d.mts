// Type declarations for scheduler.mjs.

import type { AgentList, WorkerView } from "../../src/scheduler/commands/api/api.ts";
import type { Cluster, MemberKind } from "./cluster.mjs";

export interface SchedulerOptions {
  /** The kind of each member. Defaults to three Portal members. */
  readonly kinds?: readonly MemberKind[];
  /** Path of the etcd binary. Required if any kind is "etcd". */
  readonly etcdBinary?: string;
  readonly memberArguments?: readonly string[];
  /**
   * The command that precedes `server`, `agent` and `transfer`, for example Node with extra flags.
   */
  readonly portalCommand?: readonly string[];
  readonly agents?: number;
  readonly transfers?: number;
  /** If false, only the Transfers campaign to be the planner. Defaults to true. */
  readonly agentsPlan?: boolean;
  /** The agents' lease TTL. Defaults to 20 s, as in production. */
  readonly leaseTtlMs?: number;
}

export interface SchedulerProcess {
  readonly name: string;
  readonly pid: number | undefined;
  readonly isRunning: boolean;
  readonly output: string;
  start(): void;
  kill(): Promise<void>;
  end(): Promise<void>;
}

export interface TransferProcess extends SchedulerProcess {
  readonly port: number;
  readonly url: string;
}

export interface Scheduler {
  readonly cluster: Cluster;
  readonly agents: readonly SchedulerProcess[];
  readonly transfers: readonly TransferProcess[];
  readonly parts: readonly SchedulerProcess[];
  /** A temporary directory that tests may write to. `stop()` deletes it. */
  readonly folder: string;
  waitUntilServing(transfer: TransferProcess): Promise<void>;
  call<Reply = WorkerView>(
    method: string,
    path: string,
    body?: unknown,
    options?: { readonly transfer?: TransferProcess },
  ): Promise<Reply>;
  until(path: "/manage/agents", isDone: (view: AgentList) => boolean): Promise<AgentList>;
  until<View>(path: string, isDone: (view: View) => boolean, timeoutMs?: number): Promise<View>;
  running(name: string, isDone?: (worker: WorkerView) => boolean): Promise<WorkerView>;
  portal(...words: string[]): Promise<string>;
  spawnPortal(...words: string[]): Promise<string>;
  planner(): Promise<SchedulerProcess>;
  deposePlanner(): Promise<void>;
  stop(): Promise<void>;
}

export function startScheduler(options?: SchedulerOptions): Promise<Scheduler>;
export function startSmallScheduler(options?: SchedulerOptions): Promise<Scheduler>;
