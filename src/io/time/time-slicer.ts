// Long work in slices, so that the member serves between them: whoever works asks for a rest after each piece, and
// gets one when its slice is used up. A slice is as long as the others took during the last rest: short on a calm
// member, where it is all that a request waits for, and long enough on a busy one for the work to keep up.

import type { Steps } from "../../base/async/steps.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Clock } from "./clock.ts";

/** A write meets three: before the loop takes it, before the log has it, and before its reply. */
const minSliceMs = 0.15;
const maxSliceMs = 8;
/** A clock that stands still, as in tests, must not keep everyone else waiting. */
const maxStepsPerSlice = 64;

export class TimeSlicer {
  readonly #clock: Pick<Clock, "now">;
  readonly #signal: AbortSignal | undefined;
  #endMs: number;
  #steps = 0;

  /** Once `signal` is aborted, `rest` throws its reason. */
  constructor(clock: Pick<Clock, "now">, signal?: AbortSignal) {
    this.#clock = clock;
    this.#signal = signal;
    this.#endMs = clock.now() + minSliceMs;
  }

  async run<Result>(steps: Steps<Result>): Promise<Result> {
    for (;;) {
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
    await new Promise<void>((resolve) => setImmediate(resolve));
    const nowMs = this.#clock.now();
    this.#endMs = nowMs + sliceMsAfter(nowMs - stoppedMs);
    this.#steps = 0;
    if (this.#signal?.aborted) throw cancelled(this.#signal);
  }
}

/** The length of a slice after others have taken `othersMs`: a little less, or two that take turns would drive each other's up. */
export function sliceMsAfter(othersMs: number, minMs = minSliceMs): number {
  return Math.min(maxSliceMs, Math.max(minMs, 0.75 * othersMs));
}

function cancelled({ reason }: AbortSignal): StatusError {
  if (reason instanceof StatusError) return reason;
  return new StatusError(Status.CANCELLED, "the work was cancelled", { cause: reason });
}
