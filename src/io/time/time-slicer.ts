// Splits a long job into time slices, so that the member can serve requests between them. The job
// calls `rest` after each step, which yields to the event loop if the slice is used up.
//
// The length of a slice follows the time that other work took during the last yield. On an idle
// member it is short, because it is all that a request has to wait for. On a busy member it is long
// enough for the job to keep up. Jobs that run at the same time share that time. If each took the
// slices of the others for load, two of them would reach the longest slice on a half-busy member.
//
// Use this class for any job that can await. The applier, MVCC compaction and watch catch-up run
// their own slices from callbacks, and each has its own rule for the length of a slice.

import type { Steps } from "../../base/async/steps.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Clock } from "./clock.ts";

/**
 * Keep this small: a write can wait behind three slices (before proposal, WAL append and reply).
 */
const minSliceMs = 0.15;
const maxSliceMs = 8;
/** Ends a slice even if the clock does not advance, as in tests. */
const maxStepsPerSlice = 64;
/** The length of all slices in a turn of the event loop, as a share of the other work in that turn. */
const share = 0.75;

/** The number of jobs that wait for their next slice. Each simulated member has a clock of its own. */
const waitingJobs = new WeakMap<object, number>();

export class TimeSlicer {
  readonly #clock: Pick<Clock, "now">;
  readonly #signal: AbortSignal | undefined;
  #endMs: number;
  #steps = 0;

  /**
   * After `signal` aborts, `rest` throws its reason if that is a StatusError, and a CANCELLED error
   * otherwise.
   */
  constructor(clock: Pick<Clock, "now">, signal?: AbortSignal) {
    this.#clock = clock;
    this.#signal = signal;
    this.#endMs = clock.now() + minSliceMs;
  }

  /** If `mustWait` returns a promise, the next step waits for it. */
  async run<Result>(
    steps: Steps<Result>,
    mustWait?: () => Promise<unknown> | undefined,
  ): Promise<Result> {
    for (;;) {
      const waiting = mustWait?.();
      if (waiting) await waiting;
      const step = steps.next();
      if (step.done) return step.value;
      await this.rest();
    }
  }

  get isSliceOver(): boolean {
    return this.#clock.now() >= this.#endMs;
  }

  async rest(): Promise<void> {
    if (this.#signal?.aborted) throw cancelled(this.#signal);
    const stoppedMs = this.#clock.now();
    if (stoppedMs < this.#endMs && ++this.#steps < maxStepsPerSlice) return;
    waitingJobs.set(this.#clock, (waitingJobs.get(this.#clock) ?? 0) + 1);
    await new Promise<void>((resolve) => setImmediate(resolve));
    const otherJobs = waitingJobs.get(this.#clock)! - 1;
    waitingJobs.set(this.#clock, otherJobs);
    const nowMs = this.#clock.now();
    // For each other job, the yield included a slice as long as this one and the work that earned it.
    this.#endMs = nowMs + sliceMsAfter((nowMs - stoppedMs) / (1 + otherJobs * (1 + share)));
    this.#steps = 0;
    if (this.#signal?.aborted) throw cancelled(this.#signal);
  }
}

/**
 * Returns the length of the next slice after other work took `othersMs`. It is a little shorter
 * than that, or two jobs that alternate would keep lengthening each other's slices.
 */
export function sliceMsAfter(othersMs: number, minMs = minSliceMs): number {
  return Math.min(maxSliceMs, Math.max(minMs, share * othersMs));
}

function cancelled({ reason }: AbortSignal): StatusError {
  if (reason instanceof StatusError) return reason;
  return new StatusError(Status.CANCELLED, "the work was cancelled", { cause: reason });
}
