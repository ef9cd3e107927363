// How long a call may go on: until its time is over, or somebody who wanted it has given up.

import { listenForAbort } from "../../base/async/listen-for-abort.ts";
import { orAborted } from "../../base/async/or-aborted.ts";
import { Status, StatusError } from "../../base/status.ts";
import { type Clock, systemClock, type Timer } from "../../io/time/clock.ts";

export interface CallTimeOptions {
  /** "greeter/hello", for errors. */
  readonly what: string;
  /** Infinity: no limit. */
  readonly timeoutMs: number;
  /** Whoever of them aborts first ends it. */
  readonly signals: readonly (AbortSignal | undefined)[];
}

/** Dispose of it when the call has ended. */
export class CallTime implements Disposable {
  /** What has to answer next, for the error when the time is over. */
  waitingFor = "";
  readonly #controller = new AbortController();
  readonly #clock: Clock;
  readonly #deadlineMs: number;
  readonly #timer: Timer | undefined;
  readonly #parents: readonly AbortSignal[];
  readonly #onParent: () => void;
  readonly #onLate: () => void;

  constructor({ what, timeoutMs, signals }: CallTimeOptions, clock: Clock = systemClock) {
    this.#clock = clock;
    this.#deadlineMs = clock.now() + timeoutMs;
    this.#parents = signals.filter((signal) => signal !== undefined);
    this.#onParent = () => {
      const cause = this.#parents.find((parent) => parent.aborted)?.reason;
      // A call that this one is part of says itself why it ended.
      const isOurs = cause instanceof StatusError;
      const text = `The call of ${what} was cancelled`;
      this.#controller.abort(isOurs ? cause : new StatusError(Status.CANCELLED, text, { cause }));
    };
    this.#onLate = () => {
      const text = `The call of ${what} took longer than its ${Math.round(timeoutMs)} ms`;
      const reason = this.waitingFor === "" ? "" : `, waiting for ${this.waitingFor}`;
      this.#controller.abort(new StatusError(Status.DEADLINE_EXCEEDED, `${text}${reason}`));
    };
    for (const parent of this.#parents) listenForAbort(parent, this.#onParent);
    if (this.#parents.some((parent) => parent.aborted)) this.#onParent();
    else if (timeoutMs <= 0) this.#onLate();
    else if (timeoutMs !== Number.POSITIVE_INFINITY) {
      this.#timer = clock.setTimer(timeoutMs, this.#onLate);
    }
  }

  /** Its reason is the StatusError that the caller gets. */
  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  leftMs(): number {
    return Math.max(0, this.#deadlineMs - this.#clock.now());
  }

  /** Throws the reason if the time is over. */
  check(): void {
    // Others who watch the same moment may have been a little earlier than the timer here.
    if (this.leftMs() === 0) this.#onLate();
    if (this.signal.aborted) throw this.signal.reason;
  }

  /** `work`, or the reason why the time is over, whichever comes first. */
  limit<Result>(work: Promise<Result>): Promise<Result> {
    return orAborted(work, this.signal);
  }

  [Symbol.dispose](): void {
    this.#timer?.cancel();
    for (const parent of this.#parents) parent.removeEventListener("abort", this.#onParent);
  }
}

/** Why `signal` aborted, as a StatusError. */
export function abortReason(signal: AbortSignal): StatusError {
  const { reason } = signal;
  if (reason instanceof StatusError) return reason;
  return new StatusError(Status.CANCELLED, "The call was cancelled", { cause: reason });
}
