// Fake processes for tests and the simulator. They exist only as rows in a table, and the test
// scripts their behaviour. Like real processes, they outlive their parent.

import { Status, StatusError } from "../../base/status.ts";
import type { Disk } from "../disk/disk.ts";
import { writeTextFile } from "../disk/text-file.ts";
import { type ProcessRow, type ProcessTable, tableOf } from "../process/process-table.ts";
import type {
  CommandOptions,
  ExitStatus,
  HeldProcess,
  Processes,
  ProcessIdentity,
  SpawnOptions,
} from "../process/processes.ts";
import type { CommandResult } from "../process/spawn.ts";
import type { Clock } from "../time/clock.ts";

export interface MemoryProcess {
  readonly pid: number;
  readonly startTime: string;
  readonly options: SpawnOptions;
  /** The signals received, in order. */
  readonly signals: NodeJS.Signals[];
  isReleased: boolean;
  /** True while the group's leader is running. */
  isAlive: boolean;
  /** Number of other live processes in the group. */
  children: number;
  /** If true, the process ignores every signal except SIGKILL. */
  ignoresSignals: boolean;
  /** Time that the process takes to exit after a signal. */
  stopTakesMs: number;
  cpuMs: number;
  memoryBytes: number;
  /** Ends the group's leader. Its children keep running. */
  end(end: ExitStatus): void;
}

/** This is above all real PIDs, so that no fake process has the PID of the test itself. */
const firstPid = 5_000_000;
/** A child's PID is its leader's PID plus a multiple of this. */
const childPidStride = 10_000_000;

export class MemoryProcesses implements Processes {
  /** Called for each process when it is released. */
  program: (process: MemoryProcess) => void = () => undefined;
  /** Supplies the result of `run`. */
  command: (options: CommandOptions) => Partial<CommandResult> = () => ({ exitCode: 0 });
  /** Returns the error with which a spawn fails, or undefined to let it succeed. */
  fault: (options: SpawnOptions) => StatusError | undefined = () => undefined;
  readonly started: MemoryProcess[] = [];
  boot = 1;
  readonly #clock: Clock;
  readonly #disk: Disk;
  #nextPid = firstPid;

  constructor(dependencies: { readonly clock: Clock; readonly disk: Disk }) {
    this.#clock = dependencies.clock;
    this.#disk = dependencies.disk;
  }

  /** The process groups that have at least one live process. */
  get living(): MemoryProcess[] {
    return this.started.filter(({ isAlive, children }) => isAlive || children > 0);
  }

  /**
   * Simulates the death of the parent. Processes that have not been released exit, and the others
   * keep running.
   */
  loseParent(): void {
    for (const one of this.living) if (!one.isReleased) one.end({ exitCode: 125 });
  }

  async bootId(): Promise<string> {
    return `boot ${this.boot}`;
  }

  async spawn(options: SpawnOptions): Promise<HeldProcess> {
    const fault = this.fault(options);
    if (fault !== undefined) throw fault;
    let settle!: (end: ExitStatus) => void;
    const ended = new Promise<ExitStatus>((resolve) => {
      settle = resolve;
    });
    const one = this.#create(options, settle);
    if (options.statusPath !== undefined) await writeTextFile(this.#disk, options.statusPath, "");
    this.started.push(one);
    const release = (): void => {
      if (!one.isAlive) return;
      one.isReleased = true;
      this.program(one);
    };
    return {
      pid: one.pid,
      startTime: one.startTime,
      mark: markOf(one),
      isWrapper: false,
      release,
      ended,
    };
  }

  async run(options: CommandOptions & { readonly timeoutMs: number }): Promise<CommandResult> {
    return { timedOut: false, output: "", ...this.command(options) };
  }

  async startTimeOf(pid: number): Promise<string | undefined> {
    return this.living.find((one) => one.pid === pid && one.isAlive)?.startTime;
  }

  signalGroup(pid: number, signal: NodeJS.Signals): boolean {
    const found = this.living.find((one) => one.pid === pid);
    if (found === undefined) return false;
    found.signals.push(signal);
    if (signal === "SIGKILL") {
      found.children = 0;
      found.end({ signal });
    } else if (signal !== "SIGCONT" && !found.ignoresSignals) {
      this.#clock.setTimer(found.stopTakesMs, () => {
        found.children = 0;
        found.end({ signal });
      });
    }
    return true;
  }

  signal({ pid }: ProcessIdentity, signal: NodeJS.Signals): boolean {
    // A signal to any process of the fake group is delivered to the whole group.
    this.signalGroup(pid % childPidStride, signal);
    return true;
  }

  async table(): Promise<ProcessTable> {
    return tableOf(this.living.flatMap(rowsOf));
  }

  #create(options: SpawnOptions, settle: (end: ExitStatus) => void): MemoryProcess {
    const one: MemoryProcess = {
      pid: this.#nextPid++,
      startTime: String(this.#clock.now()),
      options,
      signals: [],
      isReleased: false,
      isAlive: true,
      children: 0,
      ignoresSignals: false,
      stopTakesMs: 1,
      cpuMs: 0,
      memoryBytes: 0,
      end: (end) => {
        if (!one.isAlive) return;
        one.isAlive = false;
        const { statusPath } = options;
        const isKnown = statusPath !== undefined && end.exitCode !== undefined;
        const left = isKnown
          ? writeTextFile(this.#disk, statusPath, `${end.exitCode}\n`)
          : Promise.resolve();
        const notify = (): void => settle(end);
        left.then(notify, notify);
      },
    };
    return one;
  }
}

function markOf({ pid, startTime }: MemoryProcess): string {
  return `${pid} at ${startTime}`;
}

function rowsOf(one: MemoryProcess): ProcessRow[] {
  const { pid, startTime, isAlive, cpuMs, memoryBytes } = one;
  const common = { name: "program", group: pid, session: pid, startTime, marks: [markOf(one)] };
  const children = Array.from({ length: one.children }, (_, at) => ({
    ...common,
    pid: pid + (at + 1) * childPidStride,
    parent: isAlive ? pid : 1,
    cpuMs: 0,
    memoryBytes: 0,
  }));
  return isAlive ? [{ ...common, pid, parent: 1, cpuMs, memoryBytes }, ...children] : children;
}

/** Creates an error for `MemoryProcesses.fault`. */
export function resourceExhausted(why: string): StatusError {
  return new StatusError(Status.RESOURCE_EXHAUSTED, `Cannot start: ${why}`);
}
