// A placeholder for a call that starts before the channel's target is resolved. The real call
// cannot start yet, because the resolver may supply a service config that affects it. The
// placeholder buffers writes and honours the deadline and cancellation. `begin` starts the real
// call, and all methods delegate to that call from then on.

import { Status, type StatusCode } from "../../../base/status.ts";
import type {
  CallOptions,
  ClientCallHandle,
  ClientCallListener,
  WriteOptions,
} from "../client-types.ts";
import type { DeadlineWheel } from "../deadline-wheel.ts";
import { cancelled, type Failure, failureOf } from "../failure.ts";
import { UnsentTrailers } from "../rpc-error.ts";
import type { Peer } from "../types.ts";
import { withDeadline } from "./call-options.ts";
import { CallWatch, type WatchedCall } from "./call-watch.ts";
import type { ClientCall } from "./client-call.ts";

export interface UnresolvedCallDependencies {
  readonly deadlines: DeadlineWheel;
  readonly streamHighWaterBytes: number;
  waitReason(): string;
  /** Starts the real call. */
  start(options: CallOptions): StartedCall;
  /**
   * Called once if the call ends before the real call starts, just before the listener is notified.
   */
  onAborted(code: StatusCode): void;
}

export type StartedCall = ClientCallHandle & Pick<ClientCall, "attempts">;

interface BufferedWrite {
  readonly source: Uint8Array;
  readonly start: number;
  readonly end: number;
  readonly options: WriteOptions | undefined;
}

export class UnresolvedCall implements ClientCallHandle, WatchedCall {
  readonly waitsForReady: boolean;
  readonly #options: CallOptions;
  readonly #listener: ClientCallListener;
  readonly #dependencies: UnresolvedCallDependencies;
  readonly #deadlineMs: number;
  readonly #watch: CallWatch;
  #call: StartedCall | undefined;
  #written: BufferedWrite[] = [];
  #writtenBytes = 0;
  #halfClosed = false;
  #isPaused = false;
  #needsDrain = false;
  #ended = false;

  /**
   * `deadlineMs` comes from the call's own options. If `waitsForReady` is true, the call keeps
   * waiting while resolution fails.
   */
  constructor(
    options: CallOptions,
    deadlineMs: number,
    waitsForReady: boolean,
    listener: ClientCallListener,
    dependencies: UnresolvedCallDependencies,
  ) {
    this.#options = options;
    this.#deadlineMs = deadlineMs;
    this.waitsForReady = waitsForReady;
    this.#listener = listener;
    this.#dependencies = dependencies;
    this.#watch = new CallWatch(this, deadlineMs, options.signal, dependencies.deadlines);
  }

  get waitReason(): string {
    return this.#dependencies.waitReason();
  }

  get peer(): Peer | undefined {
    return this.#call?.peer;
  }

  get attempts(): number {
    return this.#call?.attempts ?? 0;
  }

  begin(): void {
    if (this.#ended || this.#call !== undefined) return;
    this.#watch.stop();
    const call = this.#dependencies.start(withDeadline(this.#options, this.#deadlineMs));
    this.#call = call;
    if (this.#isPaused) call.pause();
    let isFull = false;
    for (const { source, start, end, options: writeOptions } of this.#written) {
      isFull = !call.write(source, start, end, writeOptions);
    }
    this.#written = [];
    if (this.#halfClosed) call.halfClose();
    // If the real call is applying backpressure, it will call `onDrain` itself.
    if (this.#needsDrain && !isFull) this.#listener.onDrain();
  }

  write(source: Uint8Array, start: number, end: number, options?: WriteOptions): boolean {
    if (this.#call !== undefined) return this.#call.write(source, start, end, options);
    if (this.#ended || this.#halfClosed) return true;
    this.#written.push({ source, start, end, options });
    this.#writtenBytes += end - start;
    this.#needsDrain = this.#writtenBytes > this.#dependencies.streamHighWaterBytes;
    return !this.#needsDrain;
  }

  halfClose(): void {
    this.#halfClosed = true;
    this.#call?.halfClose();
  }

  cancel(reason = cancelled.message): void {
    if (this.#call !== undefined) this.#call.cancel(reason);
    else this.abort(failureOf(Status.CANCELLED, reason));
  }

  pause(): void {
    this.#isPaused = true;
    this.#call?.pause();
  }

  resume(): void {
    this.#isPaused = false;
    this.#call?.resume();
  }

  /** Ends the call, unless the real call has already started. */
  abort({ code, message, reason }: Failure): void {
    if (this.#ended || this.#call !== undefined) return;
    this.#ended = true;
    this.#written = [];
    this.#watch.stop();
    this.#dependencies.onAborted(code);
    this.#listener.onEnd(code, message, new UnsentTrailers(reason));
  }
}
