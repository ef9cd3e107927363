// Processes as an input: starting them in groups of their own, so that they outlive who started them and end
// together; signals; what they use. processes-memory.ts is the fake for tests.
//
// A program begins in two steps: `spawn` makes a process that waits, `release` lets it begin. Between them its pid is
// written down where others find it. Who dies between them leaves nothing behind: the process ends by itself.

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

/** Of whatever went wrong on the way to a process: as `spawn` rejects. */
export { toStartError } from "./spawn.ts";
export type { CommandOptions, ExitStatus, SpawnOptions };

/** Names one process for as long as the machine runs. */
export interface ProcessIdentity {
  readonly pid: number;
  /** Opaque. */
  readonly startTime: string;
}

/** A process at its start. It does not keep this one alive. */
export interface HeldProcess extends ProcessIdentity {
  /** What all its descendants carry: see process-marks.ts. */
  readonly mark: string;
  /** It is the shell that writes the status, and the program is its child. */
  readonly isWrapper: boolean;
  /** Lets the program begin. */
  release(): void;
  readonly ended: Promise<ExitStatus>;
}

export interface Processes {
  /** Of this start of the machine. */
  bootId(): Promise<string>;
  /**
   * Rejects with a StatusError that says what to mend: FAILED_PRECONDITION for what the options ask for,
   * RESOURCE_EXHAUSTED when the machine has no room (disk, memory, processes, open files).
   */
  spawn(options: SpawnOptions): Promise<HeldProcess>;
  /** Runs to its end, or is killed with all its children after `timeoutMs`. */
  run(options: CommandOptions & { readonly timeoutMs: number }): Promise<CommandResult>;
  /**
   * When the process with this pid started; undefined when none lives. This and all that follow reject when they can not
   * tell (no open file is to be had): then nobody may be taken for dead.
   */
  startTimeOf(pid: number): Promise<string | undefined>;
  /** To everybody of the group that `pid` founded. False: there is nobody. */
  signalGroup(pid: number, signal: NodeJS.Signals): boolean;
  /** To this very process: nothing happens when it has ended. False: it is another user's, and takes none from us. */
  signal(target: ProcessIdentity, signal: NodeJS.Signals): boolean;
  /** Callers at the same time share one look at the machine. */
  table(): Promise<ProcessTable>;
}

/** Of what a file at `statusPath` contains; undefined while the program runs, and when its shell was killed as well. */
export function parseStatus(text: string): ExitStatus | undefined {
  return /^\d+\n$/.test(text) ? fromShellStatus(Number(text)) : undefined;
}

/** The machine's. */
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
        "Cannot start: the process was killed at once",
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
    // 0 and 1 would be this process's own group, and everybody.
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

/** A costly look at the machine that all who ask for it at the same time share. */
class CoalescedScan<Result> {
  readonly #scan: () => Promise<Result>;
  #current: Promise<Result> | undefined;
  #next: Promise<Result> | undefined;

  constructor(scan: () => Promise<Result>) {
    this.#scan = scan;
  }

  /** Begins after it was asked for: the look that is under way may have passed what the caller wants to see. */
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
