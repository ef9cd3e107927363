// Processes that exist only as rows of a table, for tests and the simulator: what they do is said by who owns the table.
// They outlive whoever started them, as real ones do.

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
  /** Signals that came, in order. */
  readonly signals: NodeJS.Signals[];
  isReleased: boolean;
  /** Whether the founder lives. */
  isAlive: boolean;
  /** Others of the group that live. */
  children: number;
  /** Takes no notice of anything but SIGKILL. */
  ignoresSignals: boolean;
  /** How long it takes to end after a signal. */
  stopTakesMs: number;
  cpuMs: number;
  memoryBytes: number;
  /** Ends the founder; its children live on. */
  end(end: ExitStatus): void;
}

/** Above all real ones: none is that of the process which runs the test. */
const firstPid = 5_000_000;
/** A child has the pid of its founder, and a multiple of this. */
const childPidStride = 10_000_000;

export class MemoryProcesses implements Processes {
  /** What every program does when it begins. */
  program: (process: MemoryProcess) => void = () => undefined;
  /** What commands that are run to their end give. */
  command: (options: CommandOptions) => Partial<CommandResult> = () => ({ exitCode: 0 });
  /** Why the next process can not be started, if it can not. */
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

  /** Those of which somebody lives. */
  get living(): MemoryProcess[] {
    return this.started.filter(({ isAlive, children }) => isAlive || children > 0);
  }

  /** Who started them has died: what was not released ends, all others live on. */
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
    // The children end with whoever of the group hears it.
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

/** For `MemoryProcesses.fault`. */
export function resourceExhausted(why: string): StatusError {
  return new StatusError(Status.RESOURCE_EXHAUSTED, `Cannot start: ${why}`);
}
