// The client side of one call. It starts without a connection and is handed to a session once one
// exists. It ends exactly once, by a response, a timeout or a cancellation. The session is notified
// of the last two.

import type { StatusError } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { DeadlineEntry, DeadlineWheel } from "../../../rpc/grpc/deadline-wheel.ts";
import type { CallHead, Reply } from "../transport.ts";
import { cancelledError, deadlineError } from "./call-error.ts";
import { StreamSocket } from "./stream-socket.ts";

export interface CallTimers {
  readonly clock: Clock;
  readonly deadlines: DeadlineWheel;
}

export abstract class OutgoingCall {
  readonly head: CallHead;
  hasEnded = false;
  /**
   * Set by the session that carries the call. Called when the client cancels it or it times out.
   */
  onAborted: ((error: StatusError) => void) | undefined = undefined;
  /** Called once when the call ends, for any reason. */
  onEnded: (() => void) | undefined = undefined;
  readonly #time: CallTimers;
  readonly #deadlineMs: number;
  #deadline: DeadlineEntry | undefined;
  #signal: AbortSignal | undefined;
  #onAbort: (() => void) | undefined;

  constructor(head: CallHead, time: CallTimers) {
    this.head = head;
    this.#time = time;
    this.#deadlineMs = time.clock.now() + head.timeoutMs;
  }

  /** Starts enforcing the deadline and the signal. This may end the call immediately. */
  watch(signal: AbortSignal | undefined): void {
    if (signal?.aborted) return this.fail(cancelledError(signal.reason));
    if (this.head.timeoutMs <= 0) return this.fail(deadlineError());
    if (signal !== undefined) {
      this.#signal = signal;
      this.#onAbort = () => this.abort(cancelledError(signal.reason));
      signal.addEventListener("abort", this.#onAbort, { once: true });
    }
    if (this.#deadlineMs === Number.POSITIVE_INFINITY) return;
    this.#deadline = this.#time.deadlines.add(this.#deadlineMs, () => this.abort(deadlineError()));
  }

  /** The time until the deadline. */
  get timeLeftMs(): number {
    // Floating-point rounding can make the difference exceed the original timeout.
    const leftMs = Math.min(this.head.timeoutMs, this.#deadlineMs - this.#time.clock.now());
    return Math.max(0, leftMs);
  }

  /** Fails the call locally and notifies the session. */
  abort(error: StatusError): void {
    if (this.hasEnded) return;
    const { onAborted } = this;
    this.fail(error);
    onAborted?.(error);
  }

  /** Fails the call, unless it has already ended. */
  fail(error: StatusError): void {
    if (this.end()) this.onFailure(error);
  }

  protected abstract onFailure(error: StatusError): void;

  /** Marks the call as ended. Returns false if it had already ended. */
  protected end(): boolean {
    if (this.hasEnded) return false;
    this.hasEnded = true;
    this.onAborted = undefined;
    if (this.#deadline !== undefined) this.#time.deadlines.remove(this.#deadline);
    if (this.#onAbort !== undefined) this.#signal?.removeEventListener("abort", this.#onAbort);
    this.onEnded?.();
    return true;
  }
}

export class UnaryCall extends OutgoingCall {
  readonly body: Uint8Array;
  readonly #resolve: (reply: Reply) => void;
  readonly #reject: (error: StatusError) => void;

  constructor(
    head: CallHead,
    body: Uint8Array,
    time: CallTimers,
    resolve: (reply: Reply) => void,
    reject: (error: StatusError) => void,
  ) {
    super(head, time);
    this.body = body;
    this.#resolve = resolve;
    this.#reject = reject;
  }

  reply(reply: Reply): void {
    if (this.end()) this.#resolve(reply);
  }

  protected override onFailure(error: StatusError): void {
    this.#reject(error);
  }
}

export class StreamCall extends OutgoingCall {
  readonly socket: StreamSocket = new StreamSocket(
    () => this.abort(cancelledError()),
    () => this.abort(cancelledError()),
  );

  /** Ends the call after the server has finished successfully. */
  finish(): void {
    if (this.end()) this.socket.finish();
  }

  protected override onFailure(error: StatusError): void {
    this.socket.finish(error);
  }
}
