// The protocol between an agent and the worker library: the messages on PORTAL_CHANNEL, and the
// settings that the agent passes to the programs that run a worker's processes or threads.

import type { WorkerSpec } from "../model/worker-spec.ts";

/** A message from a worker on PORTAL_CHANNEL, after validation by the agent. */
export type WorkerMessage =
  | { readonly type: "ready" }
  | { readonly type: "heartbeat" }
  | { readonly type: "progress"; readonly value?: number; readonly text?: string }
  | ReloadReport;

export type AgentMessage =
  | { readonly type: "configuration"; readonly values: Readonly<Record<string, string>> }
  | { readonly type: "stopping"; readonly graceMs: number };

/** How a primary process supervises its children. See primary.ts. */
export interface ProcessRules extends Pick<WorkerSpec, "restart" | "stop"> {
  readonly processes: number;
  /**
   * Name of the variable that holds each process's index. Without it, the only child is not part of
   * a cluster.
   */
  readonly numberAs?: string;
  readonly policy: NonNullable<WorkerSpec["restart"]["policy"]>;
  /** Whether a check waits for the program's "ready" message. */
  readonly waitsForReady: boolean;
  readonly startTimeoutMs: number;
}

/** One generation of the program that a primary process runs. */
export interface Program {
  readonly generation: number;
  readonly rules: ProcessRules;
  readonly command: readonly string[];
  readonly environment: Readonly<Record<string, string | undefined>>;
  readonly directory?: string | undefined;
}

/** Asks a cluster's primary process to replace its processes. See cluster-reload.ts. */
export interface ReloadRequest {
  readonly type: "reload";
  readonly id: string;
  readonly program: Program;
}

export interface ReloadReport {
  readonly type: "reload";
  readonly id: string;
  readonly isOver: boolean;
  /** Why the reload failed. */
  readonly problem?: string;
}

/** The settings of a set of threads, which the agent passes on the command line. */
export interface ThreadRules {
  readonly threadCount: number;
  /** Decides whether a thread that has exited is restarted. */
  readonly policy: "always" | "on-failure" | "never";
  readonly restart: WorkerSpec["restart"];
}
