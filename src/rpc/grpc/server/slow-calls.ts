// Detects slow unary calls. The clock is read once per event loop turn, so each call costs only a
// comparison.

import type { StatusCode } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { TurnClock } from "../../../io/time/turn-clock.ts";
import type { ServerCall } from "../server-types.ts";

/** Controls how a server reports the duration of unary calls. */
export interface SlowCallOptions {
  /** A call that takes longer than this is passed to `report`. */
  readonly thresholdMs: number;
  /** Called for a slow call when it is answered or cancelled. */
  readonly report: (call: ServerCall, tookMs: number, code: StatusCode) => void;
  /**
   * Called for every answered unary call regardless of its duration, for example to record metrics.
   */
  readonly observe?: (call: ServerCall, tookMs: number, code: StatusCode) => void;
}

/**
 * With a threshold below this, the length of an event loop turn matters, so the clock is read at
 * the end of every call.
 */
const exactBelowMs = 20;

export class SlowCalls {
  readonly #options: SlowCallOptions;
  readonly #clock: Clock;
  readonly #turnClock: TurnClock;

  constructor(options: SlowCallOptions, clock: Clock, turnClock = new TurnClock(clock)) {
    this.#options = options;
    this.#clock = clock;
    this.#turnClock = turnClock;
  }

  /** Returns the approximate time, cached for the current event loop turn. */
  now(): number {
    return this.#turnClock.now();
  }

  /** Measures a call that is ending, and reports it if it was slow. */
  check(call: ServerCall, startedMs: number, code: StatusCode): void {
    const { thresholdMs, report, observe } = this.#options;
    const nowMs = thresholdMs < exactBelowMs ? this.#clock.now() : this.now();
    if (!call.cancelled) observe?.(call, nowMs - startedMs, code);
    if (nowMs - startedMs > thresholdMs) report(call, nowMs - startedMs, code);
  }
}
