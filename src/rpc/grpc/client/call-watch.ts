// Ends a call when its deadline passes or its signal aborts. The error says what the call was
// waiting for, because a bare "deadline exceeded" suggests a slow server even when the call never
// reached one.

import { listenForAbort } from "../../../base/async/listen-for-abort.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import type { DeadlineEntry, DeadlineWheel } from "../deadline-wheel.ts";

export const cancelledText = "context canceled";
export const expiredText = "context deadline exceeded";
export const closingText = "grpc: the client connection is closing";

export interface WatchedCall {
  /** Why the call has not reached a server yet, or "" if nothing is holding it back. */
  readonly waitReason: string;
  abort(code: StatusCode, message: string): void;
}

export class CallWatch {
  readonly #call: WatchedCall;
  readonly #signal: AbortSignal | undefined;
  readonly #deadlines: DeadlineWheel;
  readonly #entry: DeadlineEntry | undefined;
  readonly #onAbort = () => this.#end(Status.CANCELLED, cancelledText);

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
    if (signal?.aborted) queueMicrotask(() => call.abort(Status.CANCELLED, cancelledText));
    else if (signal !== undefined) listenForAbort(signal, this.#onAbort);
    if (deadlineMs === Number.POSITIVE_INFINITY) return;
    this.#entry = deadlines.add(deadlineMs, () => this.#end(Status.DEADLINE_EXCEEDED, expiredText));
  }

  stop(): void {
    if (this.#entry !== undefined) this.#deadlines.remove(this.#entry);
    this.#signal?.removeEventListener("abort", this.#onAbort);
  }

  #end(code: StatusCode, text: string): void {
    const { waitReason } = this.#call;
    this.#call.abort(code, waitReason === "" ? text : `${text}: ${waitReason}`);
  }
}
