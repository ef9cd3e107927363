// Finds unary calls that take long. The clock is read once for all calls of a turn of the event loop, so that a
// call costs no more than a comparison.

import type { StatusCode } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { ServerCall } from "../types.ts";

export interface SlowCallOptions {
  readonly thresholdMs: number;
  readonly report: (call: ServerCall, tookMs: number, code: StatusCode) => void;
  /** Told of every call, for the metrics. */
  readonly observe?: (call: ServerCall, tookMs: number, code: StatusCode) => void;
}

/** Below this, a turn of the event loop counts: the clock is read for every call. */
const exactBelowMs = 20;

export class SlowCalls {
  readonly #options: SlowCallOptions;
  readonly #clock: Clock;
  #turnMs = 0;
  #isOfThisTurn = false;
  readonly #endTurn = () => {
    this.#isOfThisTurn = false;
  };

  constructor(options: SlowCallOptions, clock: Clock) {
    this.#options = options;
    this.#clock = clock;
  }

  /** About now. */
  now(): number {
    if (!this.#isOfThisTurn) {
      this.#isOfThisTurn = true;
      this.#turnMs = this.#clock.now();
      setImmediate(this.#endTurn);
    }
    return this.#turnMs;
  }

  /** The call ends now. */
  check(call: ServerCall, startedMs: number, code: StatusCode): void {
    const { thresholdMs, report, observe } = this.#options;
    const nowMs = thresholdMs < exactBelowMs ? this.#clock.now() : this.now();
    observe?.(call, nowMs - startedMs, code);
    if (nowMs - startedMs > thresholdMs) report(call, nowMs - startedMs, code);
  }
}
