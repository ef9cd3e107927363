// Starts, signals and inspects processes. Each program runs in its own process group, so that it
// outlives its parent and can be stopped together with its children. Tests use MemoryProcesses
// (io/testing/memory-processes.ts). This file has the implementation for Unix, and windows/ has the
// one for Windows.
//
// A program starts in two steps. `spawn` creates a process that waits, and `release` lets it run.
// Between the two, the caller records the PID where a successor can find it. If the caller dies
// before `release`, the waiting process exits, so no unrecorded program ever runs.

import { Status, StatusError } from "../../base/status.ts";
import { setOomRole, withAppScore } from "./oom-scores.ts";
import type { ProcessTable, TableReader } from "./process-table.ts";
import { findUser, type RunsAs, serverIdentity } from "./run-as.ts";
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
import type { HeldProcess, Processes, ProcessIdentity } from "./types.ts";
import { unixTable } from "./unix-table.ts";
import { WindowsProcesses } from "./windows/windows-processes.ts";

/**
 * Converts any error from preparing a process into the StatusError with which `spawn` would reject.
 */
export { toStartError } from "./spawn.ts";
export type { CommandOptions, ExitStatus, HeldProcess, Processes, ProcessIdentity, SpawnOptions };

/**
 * Parses the contents of the file at `statusPath`. Returns undefined while the program runs, or if
 * its wrapper shell was killed too.
 */
export function parseStatus(text: string): ExitStatus | undefined {
  return /^\d+\n$/.test(text) ? fromShellStatus(Number(text)) : undefined;
}

type OnSpawn = (pid: number) => Promise<void> | undefined;

/** Returns the implementation for real processes. On Unix, `spawn` awaits `onSpawn`, which must not reject. */
export function systemProcesses(onSpawn?: OnSpawn): Processes {
  return unixTable === undefined ? new WindowsProcesses() : new UnixProcesses(unixTable, onSpawn);
}

class UnixProcesses implements Processes {
  readonly setOomRole = setOomRole;
  readonly #reader: TableReader;
  readonly #onSpawn: OnSpawn | undefined;
  #bootId: Promise<string> | undefined;
  #lastTable: ProcessTable | undefined;
  readonly #table = new CoalescedScan(async () => {
    this.#lastTable = await this.#reader.table(this.#lastTable);
    return this.#lastTable;
  });

  constructor(reader: TableReader, onSpawn?: OnSpawn) {
    this.#onSpawn = onSpawn;
    this.#reader = reader;
  }

  bootId(): Promise<string> {
    this.#bootId ??= this.#reader.bootId();
    return this.#bootId;
  }

  async spawn(options: SpawnOptions): Promise<HeldProcess> {
    const runsAs = await this.#check(options);
    const started = await spawnHeld(options, runsAs);
    await this.#onSpawn?.(started.pid);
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
    const runsAs = await this.#check(options);
    return runCommand({ ...options, command: await withAppScore(options.command) }, runsAs);
  }

  async startTimeOf(pid: number): Promise<string | undefined> {
    return (await this.#reader.row(pid))?.startTime;
  }

  signalGroup(pid: number, signal: NodeJS.Signals): boolean {
    // kill(0) would signal our own group, and kill(-1) would signal every process.
    return pid > 1 && send(-pid, signal) !== "nobody";
  }

  signal({ pid, startTime }: ProcessIdentity, signal: NodeJS.Signals): boolean {
    return (
      pid > 1 && (!this.#reader.isSameProcess(pid, startTime) || send(pid, signal) !== "refused")
    );
  }

  table(): Promise<ProcessTable> {
    return this.#table.run();
  }

  async #check(options: CommandOptions): Promise<RunsAs> {
    if (options.directory !== undefined) requireDirectory(options.directory);
    requireProgram(options);
    if (typeof options.user === "number") return serverIdentity(options.user);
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
