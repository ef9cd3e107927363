// Owns the processes of one run, from their start or adoption until all of them have exited.
// Processes that outlive the session leader are stopped too. Callers only set the deadline for
// stopping.

import { Backoff } from "../../../base/async/backoff.ts";
import { AutoResetEvent } from "../../../base/async/wakeup.ts";
import type { ExitStatus, Processes } from "../../../io/process/processes.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { WorkerSpec } from "../../shared/model/worker-spec.ts";
import { hasPrimary } from "./primary.ts";
import { ProcessTree, type ProcessTreeDependencies } from "./process-tree.ts";
import type { RunFiles } from "./run-files.ts";
import type { RunRecord } from "./run-record.ts";

export interface RunOptions {
  readonly record: RunRecord;
  /** The instance's directory. */
  readonly folder: string;
  /** Stop settings to use if the record has none. */
  readonly stop: WorkerSpec["stop"];
  /**
   * Resolves when the leader exits, if it is a child of this process. An adopted leader is polled
   * every 500 ms instead.
   */
  readonly leaderExited?: Promise<ExitStatus> | undefined;
  /** Aborts when the agent detaches. See `InstanceHost`. */
  readonly detached: AbortSignal;
}

export interface RunDependencies extends ProcessTreeDependencies {
  readonly processes: Processes;
  readonly clock: Clock;
  readonly files: Pick<RunFiles, "readStatus">;
}

/** How the run's session leader exited. */
export interface RunEnd extends ExitStatus {
  /** Whether the kernel killed the processes for exceeding their control group's memory limit. */
  readonly isOutOfMemory: boolean;
  /** Whether the kernel killed one of them although they were within their own limit. */
  readonly isMachineOutOfMemory?: boolean;
  /** Whether the leader exited unprompted and left other processes running. */
  readonly leftOrphans: boolean;
  /** The grace period, if processes were still alive at its end and had to be killed. */
  readonly killedAfterMs: number | undefined;
}

const leaderPollMs = 500;
/** Backoff between polls while the processes stop. Each poll reads the whole process table. */
const stopPollBackoff = { initialMs: 10, maxMs: 500 } as const;

export class Run {
  /**
   * Resolves when all processes have exited, or to undefined if the agent has detached. Never
   * rejects.
   */
  readonly ended: Promise<RunEnd | undefined>;
  readonly #options: RunOptions;
  readonly #dependencies: RunDependencies;
  readonly #tree: ProcessTree;
  readonly #wakeup: AutoResetEvent;
  #killAtMs = Number.POSITIVE_INFINITY;
  #hasLeaderExited = false;
  #reportedKills = 0;

  constructor(options: RunOptions, dependencies: RunDependencies) {
    const { record, folder, stop, leaderExited, detached } = options;
    this.#options = options;
    this.#dependencies = dependencies;
    const isChild = leaderExited !== undefined;
    this.#tree = new ProcessTree({ record: { stop, ...record }, folder, isChild }, dependencies);
    this.#wakeup = new AutoResetEvent(dependencies.clock, detached);
    void leaderExited?.then(() => {
      this.#hasLeaderExited = true;
      this.#wakeup.set();
    });
    this.ended = this.#supervise();
  }

  /**
   * Asks the processes to stop, and kills them after `graceMs`. A later call can only shorten the
   * grace period.
   */
  stopWithin(graceMs: number): void {
    this.#killAtMs = Math.min(this.#killAtMs, this.#dependencies.clock.now() + graceMs);
    this.#wakeup.set();
  }

  /** Sends a user's signal to the program of `spec`. See `Instance.signal`. */
  signal(signal: NodeJS.Signals, spec: WorkerSpec): Promise<number[]> {
    // A command line that sets a trap or replaces its shell is itself the program.
    const isUnderShell = "shell" in spec.run && !/\b(trap|exec)\s/.test(spec.run.shell);
    return this.#tree.signal(signal, { isUnderPrimary: hasPrimary(spec), isUnderShell });
  }

  async pids(): Promise<number[]> {
    return (await this.#tree.find()).map(({ pid }) => pid);
  }

  /** Returns the total CPU time and current memory of the live processes. */
  async usage(): Promise<{ readonly cpuMs: number; readonly memoryBytes: number }> {
    const sum = { cpuMs: 0, memoryBytes: 0 };
    for (const { cpuMs, memoryBytes } of await this.#tree.find()) {
      sum.cpuMs += cpuMs;
      sum.memoryBytes += memoryBytes;
    }
    return sum;
  }

  /** Whether the OOM killer has killed a process since the last call, and the leader has survived. */
  async hasLostChild(): Promise<boolean> {
    const kills = (await this.#tree.controlGroup?.outOfMemoryKills()) ?? 0;
    if (kills <= this.#reportedKills || this.#hasLeaderExited) return false;
    this.#reportedKills = kills;
    return true;
  }

  async #supervise(): Promise<RunEnd | undefined> {
    const { leaderExited, detached, stop } = this.#options;
    await this.#untilStopping();
    const exitedOnItsOwn = this.#killAtMs === Number.POSITIVE_INFINITY;
    if (exitedOnItsOwn) this.stopWithin(stop.timeoutMs);
    const stoppingMs = this.#dependencies.clock.now();
    const { hadProcesses, wasOverdue, hadSurvivors } = await this.#stopAll();
    const leftOrphans = hadProcesses && exitedOnItsOwn;
    if (detached.aborted) return undefined;
    const end = await (leaderExited ?? this.#dependencies.files.readStatus());
    const { controlGroup } = this.#tree;
    const kills = (await controlGroup?.outOfMemoryKills()) ?? 0;
    const isOutOfMemory = kills > 0 && (await controlGroup?.hasExceededLimit()) === true;
    // A kill that the run has survived does not explain its exit.
    const survivedKills = end?.signal === "SIGKILL" ? 0 : this.#reportedKills;
    const isMachineOutOfMemory = kills > survivedKills && !isOutOfMemory;
    await controlGroup?.remove();
    // A busy agent may notice a timely exit only after the deadline.
    const wasKilled = wasOverdue && (hadSurvivors || end?.exitCode === undefined);
    const killedAfterMs = wasKilled ? this.#killAtMs - stoppingMs : undefined;
    return { ...end, isOutOfMemory, isMachineOutOfMemory, leftOrphans, killedAfterMs };
  }

  /** Waits until the leader exits, a stop is requested or the agent detaches. */
  async #untilStopping(): Promise<void> {
    const { leaderExited, detached, record } = this.#options;
    // Reading the process table can fail, for example if file descriptors are exhausted. Here and
    // below, the next poll retries.
    if (!leaderExited) await this.#tree.find().catch(() => undefined);
    while (
      !this.#hasLeaderExited &&
      !detached.aborted &&
      this.#killAtMs === Number.POSITIVE_INFINITY
    ) {
      if (!leaderExited) {
        const found = await this.#dependencies.processes
          .startTimeOf(record.pid)
          .catch(() => record.startTime);
        if (found !== record.startTime) return;
      }
      await this.#wakeup.wait(leaderExited ? undefined : leaderPollMs);
    }
  }

  /**
   * Stops all remaining processes. `wasOverdue` is true if that lasted until the end of the grace
   * period, and `hadSurvivors` if processes were found after it.
   */
  async #stopAll(): Promise<Record<"hadProcesses" | "wasOverdue" | "hadSurvivors", boolean>> {
    const { clock } = this.#dependencies;
    const { detached, leaderExited } = this.#options;
    const polls = new Backoff(stopPollBackoff);
    let before = 0;
    let wasInTime = false;
    let wasOverdue = false;
    let hadSurvivors = false;
    while (!detached.aborted) {
      const nowMs = clock.now();
      // Without a grace period, the processes had no chance to exit.
      wasInTime ||= nowMs < this.#killAtMs;
      wasOverdue ||= wasInTime && nowMs >= this.#killAtMs;
      const living = await this.#tree.end(nowMs, this.#killAtMs).catch(() => undefined);
      hadSurvivors ||= wasOverdue && Boolean(living);
      // Keep polling until a child's exit event arrives. The child does not keep the event loop
      // alive, but the timer below does.
      if (living === 0 && (!leaderExited || this.#hasLeaderExited)) break;
      if (living !== undefined && living < before) polls.reset();
      before = living ?? before;
      const dueMs = [this.#tree.finalSignalAtMs(this.#killAtMs), this.#killAtMs].find(
        (atMs) => atMs > nowMs,
      );
      const untilDueMs = (dueMs ?? Number.POSITIVE_INFINITY) - clock.now();
      const pauseMs = polls.nextDelayMs();
      if (untilDueMs <= pauseMs) polls.reset();
      await this.#wakeup.wait(Math.max(1, Math.min(pauseMs, untilDueMs)));
    }
    return { hadProcesses: before > 0, wasOverdue, hadSurvivors };
  }
}
