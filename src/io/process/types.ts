// The interface through which Portal starts, signals and inspects processes. See processes.ts.

import type { OomRole } from "./oom-scores.ts";
import type { ProcessTable } from "./process-table.ts";
import type { CommandOptions, CommandResult, ExitStatus, SpawnOptions } from "./spawn.ts";

/** Identifies one process until the machine reboots. */
export interface ProcessIdentity {
  readonly pid: number;
  /** An opaque value that distinguishes processes with the same PID. */
  readonly startTime: string;
}

/** A process that has been spawned and waits for `release`. It does not keep this process alive. */
export interface HeldProcess extends ProcessIdentity {
  /** The mark that all its descendants inherit. See marks.ts. */
  readonly mark: string;
  /**
   * True if this process is the shell that writes the status file, and the program is its child.
   */
  readonly isWrapper: boolean;
  /** Lets the program run. */
  release(): void;
  readonly ended: Promise<ExitStatus>;
}

export interface Processes {
  /** Returns an ID that changes with every boot of the machine. */
  bootId(): Promise<string>;
  /**
   * Spawns a held process. Rejects with a StatusError that says what to fix. The code is
   * FAILED_PRECONDITION if the options cannot be satisfied, and RESOURCE_EXHAUSTED if the machine
   * is out of disk space, memory, processes or descriptors.
   */
  spawn(options: SpawnOptions): Promise<HeldProcess>;
  /** Runs a command to completion. After `timeoutMs`, it is killed together with its children. */
  run(options: CommandOptions & { readonly timeoutMs: number }): Promise<CommandResult>;
  /**
   * Returns the start time of the process with this PID, or undefined if there is none. This method
   * and the following ones fail if they cannot find out, for example for lack of descriptors. The
   * caller must not treat that as the death of a process.
   */
  startTimeOf(pid: number): Promise<string | undefined>;
  /** Signals every process in the group that `pid` leads. Returns false if the group is empty. */
  signalGroup(pid: number, signal: NodeJS.Signals): boolean;
  /**
   * Signals exactly this process, and does nothing if it has exited. Returns false if it belongs to
   * another user and may not be signalled.
   */
  signal(target: ProcessIdentity, signal: NodeJS.Signals): boolean;
  /** Ranks a process and its later children for the OOM killer, if there is one. Never rejects. */
  setOomRole?(pid: number, role: OomRole): Promise<void>;
  /** Returns the current process table. Concurrent callers share one scan. */
  table(): Promise<ProcessTable>;
}
