// Enforces a job's `timeLimitMs`. The limit covers all attempts and the delays between them.
// A limit for each attempt would not end a hung job, because its restart policy would start it again.

import type { Processes } from "../../../io/process/processes.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { describeMs } from "../../shared/model/describe.ts";
import type { RunRecord } from "./run-record.ts";

export interface TimeLimitDependencies {
  readonly clock: Clock;
  readonly processes: Pick<Processes, "startTimeOf">;
}

export class TimeLimit {
  readonly #limitMs: number | undefined;
  readonly #dependencies: TimeLimitDependencies;
  #endMs: number | undefined;
  #hasRefused = false;

  /** Without `limitMs`, the limit is never reached. */
  constructor(limitMs: number | undefined, dependencies: TimeLimitDependencies) {
    this.#limitMs = limitMs;
    this.#dependencies = dependencies;
  }

  /**
   * Calls `onExceeded` if the run is still alive at the limit. The caller cancels the timer when
   * the run ends. The first run starts the time, and an adopted run has already used some of it.
   */
  watch(
    { pid, startTime, startedAt }: RunRecord,
    onExceeded: (why: string) => void,
  ): Timer | undefined {
    if (this.#limitMs === undefined) return undefined;
    const { clock, processes } = this.#dependencies;
    this.#endMs ??= clock.now() + this.#limitMs - Math.max(0, clock.wallNow() - startedAt);
    return clock.setTimer(Math.max(0, this.#endMs - clock.now()), async () => {
      // An adopted run may have finished in time, while no agent was running.
      const found = await processes.startTimeOf(pid).catch(() => startTime);
      if (found === startTime) onExceeded(this.#exceeded);
    });
  }

  /** Returns the delay before a restart, or undefined if the restart would come too late. */
  admit(delayMs: number | undefined): number | undefined {
    if (delayMs === undefined || this.#limitMs === undefined) return delayMs;
    const nowMs = this.#dependencies.clock.now();
    // An attempt that could not create a process starts the time too.
    this.#endMs ??= nowMs + this.#limitMs;
    this.#hasRefused = nowMs + delayMs >= this.#endMs;
    return this.#hasRefused ? undefined : delayMs;
  }

  /** Returns the job's final message if the limit has prevented a restart after this exit. */
  explain(exit: string): string | undefined {
    if (!this.#hasRefused) return undefined;
    return exit === this.#exceeded ? exit : `${exit}; its time limit allows no further restart`;
  }

  /** Starts the time again with the next run, after a restart that a user requested. */
  reset(): void {
    this.#endMs = undefined;
    this.#hasRefused = false;
  }

  get #exceeded(): string {
    return `was stopped at its time limit of ${describeMs(this.#limitMs ?? 0)}`;
  }
}
