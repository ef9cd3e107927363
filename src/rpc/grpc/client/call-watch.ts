// What ends a call from outside: its deadline and its signal. The error says what the call was waiting for, since
// "deadline exceeded" alone sends people looking at a server that was never reached.

import { listenForAbort } from "../../../base/async/listen-for-abort.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import type { DeadlineEntry, DeadlineWheel } from "../deadline-wheel.ts";

export const cancelledText = "context canceled";
export const expiredText = "context deadline exceeded";
export const closingText = "grpc: the client connection is closing";

export interface WatchedCall {
  /** What keeps it from a server; "" when nothing does. */
  readonly obstacle: string;
  abort(code: StatusCode, message: string): void;
}

export class CallWatch {
  readonly #call: WatchedCall;
  readonly #signal: AbortSignal | undefined;
  readonly #deadlines: DeadlineWheel;
  readonly #entry: DeadlineEntry | undefined;
  readonly #onAbort = () => this.#end(Status.CANCELLED, cancelledText);

  /** Never ends the call at once: its caller does not hold it yet. */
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
    const { obstacle } = this.#call;
    this.#call.abort(code, obstacle === "" ? text : `${text}: ${obstacle}`);
  }
}
