// Ends a call when its deadline passes or its signal aborts. The error says what the call was
// waiting for, because a bare "deadline exceeded" suggests a slow server even when the call never
// reached one.

import { listenForAbort, stopListening } from "../../../base/async/abort.ts";
import type { DeadlineEntry, DeadlineWheel } from "../deadline-wheel.ts";
import { cancelled, deadlineExceeded, type Failure } from "../failure.ts";

export interface WatchedCall {
  /** Why the call has not reached a server yet, or "" if nothing is holding it back. */
  readonly waitReason: string;
  abort(failure: Failure): void;
}

export class CallWatch {
  readonly #call: WatchedCall;
  readonly #signal: AbortSignal | undefined;
  readonly #deadlines: DeadlineWheel;
  readonly #entry: DeadlineEntry | undefined;
  readonly #onAbort = () => this.#end(cancelled);

  /**
   * Starts watching. It never ends the call synchronously, because the caller does not have the
   * call's handle yet.
   */
  constructor(
    call: WatchedCall,
    deadlineMs: number,
    signal: AbortSignal | undefined,
    deadlines: DeadlineWheel,
  ) {
    this.#call = call;
    this.#signal = signal;
    this.#deadlines = deadlines;
    if (signal?.aborted) queueMicrotask(() => call.abort(cancelled));
    else if (signal !== undefined) listenForAbort(signal, this.#onAbort);
    if (deadlineMs === Number.POSITIVE_INFINITY) return;
    this.#entry = deadlines.add(deadlineMs, () => this.#end(deadlineExceeded));
  }

  stop(): void {
    if (this.#entry !== undefined) this.#deadlines.remove(this.#entry);
    stopListening(this.#signal, this.#onAbort);
  }

  #end(failure: Failure): void {
    const { waitReason } = this.#call;
    const message = waitReason === "" ? failure.message : `${failure.message}: ${waitReason}`;
    this.#call.abort({ ...failure, message });
  }
}
