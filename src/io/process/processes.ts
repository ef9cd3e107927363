// Starts, signals and inspects processes. Each program runs in its own process group, so that it
// outlives its parent and can be stopped together with its children. Tests use MemoryProcesses
// (io/testing/memory-processes.ts).
//
// A program starts in two steps. `spawn` creates a process that waits, and `release` lets it run.
// Between the two, the caller records the PID where a successor can find it. If the caller dies
// before `release`, the waiting process exits, so no unrecorded program ever runs.

import { Status, StatusError } from "../../base/status.ts";
import {
  isSameProcess,
  type ProcessTable,
  readBootId,
  readProcessRow,
  readProcessTable,
} from "./process-table.ts";
import { findUser, type RunsAs } from "./run-as.ts";
import {
  type CommandOptions,
  type CommandResult,
  type ExitStatus,
  fromShellStatus,
  runCommand,
  type SpawnOptions,
  spawnHeld,
} from "./spawn.ts";
import { requireDirectory, requireProgram } from "./spawn-checks.ts";

/**
 * Converts any error from preparing a process into the StatusError with which `spawn` would reject.
 */
export { toStartError } from "./spawn.ts";
export type { CommandOptions, ExitStatus, SpawnOptions };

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
  /** Returns the current process table. Concurrent callers share one scan. */
  table(): Promise<ProcessTable>;
}

/**
 * Parses the contents of the file at `statusPath`. Returns undefined while the program runs, or if
 * its wrapper shell was killed too.
 */
export function parseStatus(text: string): ExitStatus | undefined {
  return /^\d+\n$/.test(text) ? fromShellStatus(Number(text)) : undefined;
}

/** Returns the implementation for real processes. */
export function systemProcesses(): Processes {
  return new SystemProcesses();
}

class SystemProcesses implements Processes {
  #bootId: Promise<string> | undefined;
  #lastTable: ProcessTable | undefined;
  readonly #table = new CoalescedScan(async () => {
    this.#lastTable = await readProcessTable(this.#lastTable);
    return this.#lastTable;
  });

  bootId(): Promise<string> {
    this.#bootId ??= readBootId();
    return this.#bootId;
  }

  async spawn(options: SpawnOptions): Promise<HeldProcess> {
    const runsAs = await this.#check(options);
    const started = await spawnHeld(options, runsAs);
    const startTime = await this.startTimeOf(started.pid);
    if (startTime === undefined) {
      throw new StatusError(
        Status.RESOURCE_EXHAUSTED,
        "Cannot start: the process was killed immediately after it was spawned",
      );
    }
    return { ...started, startTime };
  }

  async run(options: CommandOptions & { readonly timeoutMs: number }): Promise<CommandResult> {
    return runCommand(options, await this.#check(options));
  }

  async startTimeOf(pid: number): Promise<string | undefined> {
    return (await readProcessRow(pid))?.startTime;
  }

  signalGroup(pid: number, signal: NodeJS.Signals): boolean {
    // kill(0) would signal our own group, and kill(-1) would signal every process.
    return pid > 1 && send(-pid, signal) !== "nobody";
  }

  signal({ pid, startTime }: ProcessIdentity, signal: NodeJS.Signals): boolean {
    return pid > 1 && (!isSameProcess(pid, startTime) || send(pid, signal) !== "refused");
  }

  table(): Promise<ProcessTable> {
    return this.#table.run();
  }

  async #check(options: CommandOptions): Promise<RunsAs> {
    if (options.directory !== undefined) requireDirectory(options.directory);
    requireProgram(options);
    return options.user === undefined ? {} : findUser(options.user);
  }
}

/** Lets concurrent callers share one expensive scan. */
class CoalescedScan<Result> {
  readonly #scan: () => Promise<Result>;
  #current: Promise<Result> | undefined;
  #next: Promise<Result> | undefined;

  constructor(scan: () => Promise<Result>) {
    this.#scan = scan;
  }

  /**
   * Returns the result of a scan that starts after this call. A scan in progress may already have
   * missed what the caller is looking for.
   */
  run(): Promise<Result> {
    if (this.#current === undefined) {
      const scan = this.#scan();
      this.#current = scan;
      const over = (): void => {
        this.#current = undefined;
      };
      scan.then(over, over);
      return scan;
    }
    this.#next ??= this.#current
      .catch(() => undefined)
      .then(() => {
        this.#next = undefined;
        return this.run();
      });
    return this.#next;
  }
}

function send(pid: number, signal: NodeJS.Signals): "sent" | "nobody" | "refused" {
  try {
    process.kill(pid, signal);
    return "sent";
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code === "ESRCH") return "nobody";
    if (code === "EPERM") return "refused";
    throw error;
  }
}
