// Combines a call's timeout and cancellation signals into one deadline and one abort signal.

import { listenForAbort, orAborted, stopListening } from "../../base/async/abort.ts";
import { Status, StatusError } from "../../base/status.ts";
import { type Clock, systemClock, type Timer } from "../../io/time/clock.ts";

export interface CallDeadlineOptions {
  /** The call's name in error messages, such as "greeter/hello". */
  readonly what: string;
  /** The timeout, or Infinity for no limit. */
  readonly timeoutMs: number;
  /** The call is cancelled as soon as any of these signals aborts. */
  readonly signals: readonly (AbortSignal | undefined)[];
}

/** The deadline of one call. Dispose of it when the call ends. */
export class CallDeadline implements Disposable {
  /** Describes what the call is currently waiting for. The timeout error includes it. */
  waitingFor = "";
  readonly #controller = new AbortController();
  readonly #clock: Clock;
  readonly #deadlineMs: number;
  readonly #timer: Timer | undefined;
  readonly #parents: readonly AbortSignal[];
  readonly #onParentAbort: () => void;
  readonly #onTimeout: () => void;

  constructor({ what, timeoutMs, signals }: CallDeadlineOptions, clock: Clock = systemClock) {
    this.#clock = clock;
    this.#deadlineMs = clock.now() + timeoutMs;
    this.#parents = signals.filter((signal) => signal !== undefined);
    this.#onParentAbort = () => {
      const cause = this.#parents.find((parent) => parent.aborted)?.reason;
      // A StatusError comes from a parent call and already explains why it ended.
      const isOurs = cause instanceof StatusError;
      const text = `The call of ${what} was cancelled`;
      this.#controller.abort(isOurs ? cause : new StatusError(Status.CANCELLED, text, { cause }));
    };
    this.#onTimeout = () => {
      const text = `The call of ${what} took longer than its ${Math.round(timeoutMs)} ms`;
      const reason = this.waitingFor === "" ? "" : `, waiting for ${this.waitingFor}`;
      this.#controller.abort(new StatusError(Status.DEADLINE_EXCEEDED, `${text}${reason}`));
    };
    for (const parent of this.#parents) listenForAbort(parent, this.#onParentAbort);
    if (this.#parents.some((parent) => parent.aborted)) this.#onParentAbort();
    else if (timeoutMs <= 0) this.#onTimeout();
    else if (timeoutMs !== Number.POSITIVE_INFINITY) {
      this.#timer = clock.setTimer(timeoutMs, this.#onTimeout);
    }
  }

  /** Aborts on timeout or cancellation. Its reason is the StatusError for the caller. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  leftMs(): number {
    return Math.max(0, this.#deadlineMs - this.#clock.now());
  }

  /** Throws if the call has timed out or been cancelled. */
  check(): void {
    // Another timer for the same deadline may have fired just before this one.
    if (this.leftMs() === 0) this.#onTimeout();
    if (this.signal.aborted) throw this.signal.reason;
  }

  /** Settles like `work`, but rejects early if the call times out or is cancelled. */
  limit<Result>(work: Promise<Result>): Promise<Result> {
    return orAborted(work, this.signal);
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel();
    for (const parent of this.#parents) stopListening(parent, this.#onParentAbort);
  }
}

/** Returns the abort reason of `signal` as a StatusError. */
export function abortReason(signal: AbortSignal): StatusError {
  const { reason } = signal;
  if (reason instanceof StatusError) return reason;
  return new StatusError(Status.CANCELLED, "The call was cancelled", { cause: reason });
}
