// A call at its caller's end: begins without a connection, is given to a session once there is one, and ends once, by
// its answer, by its time, or because the caller gave up. Who carries it learns of the last two.

import type { StatusError } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { DeadlineEntry, DeadlineWheel } from "../../../rpc/grpc/deadline-wheel.ts";
import type { CallHead, Reply } from "../transport.ts";
import { cancelledError, deadlineError } from "./call-error.ts";
import { StreamSocket } from "./stream-socket.ts";

export interface CallTime {
  readonly clock: Clock;
  readonly deadlines: DeadlineWheel;
}

export abstract class OutgoingCall {
  readonly head: CallHead;
  isOver = false;
  /** Set by the session that carries the call: the caller gave up. */
  onGivenUp: ((error: StatusError) => void) | undefined = undefined;
  /** Called once, however it ends. */
  onOver: (() => void) | undefined = undefined;
  readonly #time: CallTime;
  readonly #deadlineMs: number;
  #deadline: DeadlineEntry | undefined;
  #signal: AbortSignal | undefined;
  #onAbort: (() => void) | undefined;

  constructor(head: CallHead, time: CallTime) {
    this.head = head;
    this.#time = time;
    this.#deadlineMs = time.clock.now() + head.timeoutMs;
  }

  /** Begins to watch the time and the signal. The call may be over at once. */
  watch(signal: AbortSignal | undefined): void {
    if (signal?.aborted) return this.fail(cancelledError(signal.reason));
    if (this.head.timeoutMs <= 0) return this.fail(deadlineError());
    if (signal !== undefined) {
      this.#signal = signal;
      this.#onAbort = () => this.giveUp(cancelledError(signal.reason));
      signal.addEventListener("abort", this.#onAbort, { once: true });
    }
    if (this.#deadlineMs === Number.POSITIVE_INFINITY) return;
    this.#deadline = this.#time.deadlines.add(this.#deadlineMs, () => this.giveUp(deadlineError()));
  }

  /** What is left of the caller's time. */
  get timeLeftMs(): number {
    // The sum may have been rounded up.
    const leftMs = Math.min(this.head.timeoutMs, this.#deadlineMs - this.#time.clock.now());
    return Math.max(0, leftMs);
  }

  /** Ends the call from this end. */
  giveUp(error: StatusError): void {
    if (this.isOver) return;
    const { onGivenUp } = this;
    this.fail(error);
    onGivenUp?.(error);
  }

  /** The call has failed. Ignored once it is over. */
  fail(error: StatusError): void {
    if (this.end()) this.onFailure(error);
  }

  protected abstract onFailure(error: StatusError): void;

  /** False when it is over already. */
  protected end(): boolean {
    if (this.isOver) return false;
    this.isOver = true;
    this.onGivenUp = undefined;
    if (this.#deadline !== undefined) this.#time.deadlines.remove(this.#deadline);
    if (this.#onAbort !== undefined) this.#signal?.removeEventListener("abort", this.#onAbort);
    this.onOver?.();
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
    time: CallTime,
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
    () => this.giveUp(cancelledError()),
    () => this.giveUp(cancelledError()),
  );

  /** The other end has done its part. */
  finish(): void {
    if (this.end()) this.socket.finish();
  }

  protected override onFailure(error: StatusError): void {
    this.socket.finish(error);
  }
}
