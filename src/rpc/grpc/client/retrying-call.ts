// A call with a retry or hedging policy (gRFC A6). A retry starts after an attempt fails, and a
// hedged attempt starts in parallel when earlier ones are slow. Written messages are buffered, so
// that every attempt can send all of them. The call commits to one attempt when response headers
// arrive or the buffer limit is exceeded. No further attempts start after that.

import type { ByteBudget } from "../../../base/limits/byte-budget.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { Retries, type RetryThrottle } from "../../retry/retries.ts";
import type {
  CallOptions,
  ClientCallHandle,
  ClientCallListener,
  WriteOptions,
} from "../client-types.ts";
import type { DeadlineWheel } from "../deadline-wheel.ts";
import { cancelled, type Failure, failureOf } from "../failure.ts";
import { Metadata } from "../metadata.ts";
import type { AttemptPolicy } from "../service-config/service-config.ts";
import type { Peer } from "../types.ts";
import { withDeadline } from "./call-options.ts";
import { CallWatch, type WatchedCall } from "./call-watch.ts";
import type { ClientCall } from "./client-call.ts";
import { localOutcome, type Outcome } from "./outcome.ts";

export interface RetryingCallDependencies {
  readonly clock: Clock;
  readonly random: () => number;
  readonly deadlines: DeadlineWheel;
  /** The retry buffer budget that all of the channel's calls share. */
  readonly retryBuffer: ByteBudget;
  readonly maxRetryBytesPerCall: number;
  readonly throttle: RetryThrottle | undefined;
  /** Starts an attempt. */
  start(options: CallOptions, listener: ClientCallListener): ClientCall;
  /** Called once, just before the listener's `onEnd`. */
  onFinished(code: StatusCode): void;
}

interface BufferedMessage {
  readonly source: Uint8Array;
  readonly start: number;
  readonly end: number;
  readonly compress: boolean;
}

export class RetryingCall implements ClientCallHandle, WatchedCall {
  readonly #policy: AttemptPolicy;
  readonly #options: CallOptions;
  readonly #deadlineMs: number;
  readonly #listener: ClientCallListener;
  readonly #dependencies: RetryingCallDependencies;
  readonly #live = new Set<Attempt>();
  #committed: Attempt | undefined;
  /** Messages buffered for further attempts, until the call commits. */
  #buffered: BufferedMessage[] = [];
  #bufferedBytes = 0;
  readonly #retries: Retries;
  /**
   * True once the retry buffer limit is exceeded. The call then commits to a running attempt, or to
   * the next one.
   */
  #isBufferExceeded = false;
  #halfClosed = false;
  #isPaused = false;
  #needsDrain = false;
  #ended = false;
  /** The final status, if it arrived while the call was paused. */
  #outcome: Outcome | undefined;
  #timer: Timer | undefined;
  #watch: CallWatch | undefined;
  #latest: Attempt | undefined;
  #lastFailure = "";

  constructor(
    policy: AttemptPolicy,
    options: CallOptions,
    deadlineMs: number,
    listener: ClientCallListener,
    dependencies: RetryingCallDependencies,
  ) {
    this.#policy = policy;
    this.#options = options;
    this.#deadlineMs = deadlineMs;
    this.#listener = listener;
    this.#dependencies = dependencies;
    this.#retries = new Retries(policy, dependencies);
  }

  /** Number of attempts started. */
  get attempts(): number {
    return this.#retries.attempts;
  }

  get peer(): Peer | undefined {
    return (this.#committed ?? this.#latest)?.call.peer;
  }

  get waitReason(): string {
    return this.#live.size === 0 ? this.#lastFailure : (this.#latest?.call.waitReason ?? "");
  }

  begin(): void {
    const { signal } = this.#options;
    this.#watch = new CallWatch(this, this.#deadlineMs, signal, this.#dependencies.deadlines);
    if (!signal?.aborted) this.#startAttempt();
  }

  write(source: Uint8Array, start: number, end: number, options?: WriteOptions): boolean {
    if (this.#ended || this.#halfClosed) return true;
    if (this.#committed !== undefined) {
      return this.#committed.call.write(source, start, end, options);
    }
    const compress = options?.compress ?? true;
    this.#buffer({ source, start, end, compress });
    const live = [...this.#live];
    for (const attempt of live) attempt.write(source, start, end, compress);
    const [first] = live;
    if (this.#isBufferExceeded && first !== undefined) this.#commit(first);
    this.#needsDrain = live.length === 0 || live.some((attempt) => attempt.isFull);
    return !this.#needsDrain;
  }

  halfClose(): void {
    if (this.#halfClosed) return;
    this.#halfClosed = true;
    for (const attempt of [...this.#live]) attempt.call.halfClose();
  }

  cancel(reason = cancelled.message): void {
    this.abort(failureOf(Status.CANCELLED, reason));
  }

  abort(failure: Failure): void {
    this.#finish(localOutcome(failure));
  }

  /**
   * Prevents further attempts. Attempts in flight may still finish, and if there are none, the call
   * ends with `failure`.
   */
  stopRetrying(failure: Failure): void {
    this.#retries.stop();
    if (this.#live.size === 0) this.abort(failure);
  }

  pause(): void {
    this.#isPaused = true;
    this.#committed?.call.pause();
  }

  resume(): void {
    this.#isPaused = false;
    if (this.#outcome !== undefined) this.#finish(this.#outcome);
    this.#committed?.call.resume();
  }

  /** Called when an attempt receives response headers, which precede any message. */
  onAttemptHeaders(attempt: Attempt, headers: Metadata): void {
    this.#commit(attempt);
    this.#listener.onHeaders(headers);
  }

  onAttemptMessage(message: Buffer, start: number, end: number, compressed: boolean): void {
    this.#listener.onMessage(message, start, end, compressed);
  }

  onAttemptDrain(): void {
    if (this.#committed !== undefined) this.#needsDrain = true;
    this.#checkDrain();
  }

  onAttemptEnd(attempt: Attempt, code: StatusCode, message: string, trailers: Metadata): void {
    this.#live.delete(attempt);
    this.#lastFailure = message;
    const { throttle } = this.#dependencies;
    const isRetryable = code !== Status.OK && this.#policy.codes.has(code);
    const pushbackMs = readPushback(trailers);
    if (code === Status.OK) throttle?.onSuccess();
    else if (isRetryable || pushbackMs === "never") throttle?.onFailure();
    if (pushbackMs === "never") this.#retries.stop();
    const isFinal = !isRetryable || attempt === this.#committed;
    if (!isFinal && this.#mayRetry()) {
      this.#scheduleAttempt(
        this.#retries.nextDelayMs(pushbackMs === "never" ? undefined : pushbackMs),
      );
    } else if (isFinal || this.#live.size === 0) {
      this.#end({ code, message, trailers });
    }
  }

  #startAttempt(): void {
    const attempt = new Attempt(this);
    this.#latest = attempt;
    attempt.call = this.#dependencies.start(this.#attemptOptions(), attempt);
    this.#live.add(attempt);
    for (const { source, start, end, compress } of this.#buffered) {
      attempt.write(source, start, end, compress);
    }
    if (this.#halfClosed) attempt.call.halfClose();
    if (this.#isBufferExceeded) this.#commit(attempt);
    if (this.#policy.backoff === undefined && this.#mayRetry()) {
      this.#scheduleAttempt(this.#policy.hedgingDelayMs);
    }
    if (this.#needsDrain) queueMicrotask(() => this.#checkDrain());
  }

  #attemptOptions(): CallOptions {
    // This object handles the signal. Attempts need only the deadline, which they send as
    // grpc-timeout.
    const { signal: _signal, ...options } = withDeadline(this.#options, this.#deadlineMs);
    if (this.attempts === 1) return options;
    const metadata = this.#options.metadata?.clone() ?? new Metadata();
    metadata.set("grpc-previous-rpc-attempts", String(this.attempts - 1));
    return { ...options, metadata };
  }

  #mayRetry(): boolean {
    return this.#committed === undefined && this.#retries.hasMore;
  }

  #scheduleAttempt(delayMs: number): void {
    this.#timer?.cancel();
    this.#timer = this.#dependencies.clock.setTimer(delayMs, () => {
      // A hedged attempt may have been throttled or stopped since it was scheduled. If no attempt
      // is running, this one must start, or the call would never end.
      if (this.#live.size > 0 && !this.#mayRetry()) return;
      this.#retries.count();
      this.#startAttempt();
    });
  }

  #buffer(message: BufferedMessage): void {
    this.#buffered.push(message);
    if (this.#isBufferExceeded) return;
    const bytes = message.end - message.start;
    const { retryBuffer, maxRetryBytesPerCall } = this.#dependencies;
    if (this.#bufferedBytes + bytes <= maxRetryBytesPerCall && retryBuffer.tryAcquire(bytes)) {
      this.#bufferedBytes += bytes;
      return;
    }
    this.#isBufferExceeded = true;
  }

  /** Commits the call to `attempt`, cancels the other attempts and frees the retry buffer. */
  #commit(attempt: Attempt): void {
    if (this.#committed !== undefined) return;
    this.#committed = attempt;
    this.#timer?.cancel();
    this.#live.delete(attempt);
    this.#dropAll();
    this.#live.add(attempt);
    this.#releaseBuffer();
    if (this.#isPaused) attempt.call.pause();
    if (this.#needsDrain) queueMicrotask(() => this.#checkDrain());
  }

  #dropAll(): void {
    const live = [...this.#live];
    this.#live.clear();
    for (const attempt of live) attempt.drop();
  }

  #releaseBuffer(): void {
    this.#buffered = [];
    this.#dependencies.retryBuffer.release(this.#bufferedBytes);
    this.#bufferedBytes = 0;
  }

  #checkDrain(): void {
    if (!this.#needsDrain || this.#ended || this.#live.size === 0) return;
    for (const attempt of this.#live) if (attempt.isFull) return;
    this.#needsDrain = false;
    this.#listener.onDrain();
  }

  /**
   * Ends the call after its last attempt. If the call is paused, the listener is notified when it
   * resumes.
   */
  #end(outcome: Outcome): void {
    if (this.#isPaused && this.#committed === undefined) {
      this.#timer?.cancel();
      this.#dropAll();
      this.#outcome = outcome;
    } else {
      this.#finish(outcome);
    }
  }

  #finish({ code, message, trailers }: Outcome): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#timer?.cancel();
    this.#watch?.stop();
    this.#dropAll();
    this.#releaseBuffer();
    this.#dependencies.onFinished(code);
    this.#listener.onEnd(code, message, trailers);
  }
}

/**
 * Parses the server's pushback trailer. Returns the delay before the next attempt, "never" if the
 * server forbids retries, or undefined if the trailer is absent.
 */
function readPushback(trailers: Metadata): number | "never" | undefined {
  const text = trailers.get("grpc-retry-pushback-ms");
  if (text === undefined) return undefined;
  const delayMs = /^\d{1,10}$/.test(text) ? Number(text) : -1;
  return delayMs >= 0 && delayMs < 2 ** 31 ? delayMs : "never";
}

/**
 * One attempt of a retried or hedged call. It forwards events to its owner until it is dropped, and
 * ignores them afterwards.
 */
class Attempt implements ClientCallListener {
  /** The underlying call, set as soon as it has started. */
  call!: ClientCall;
  /** True from when a write returns false until the next drain. */
  isFull = false;
  #isDropped = false;
  readonly #owner: RetryingCall;

  constructor(owner: RetryingCall) {
    this.#owner = owner;
  }

  write(source: Uint8Array, start: number, end: number, compress: boolean): void {
    if (!this.call.write(source, start, end, { compress })) this.isFull = true;
  }

  drop(): void {
    if (this.#isDropped) return;
    this.#isDropped = true;
    this.call.cancel();
  }

  onHeaders(headers: Metadata): void {
    if (!this.#isDropped) this.#owner.onAttemptHeaders(this, headers);
  }

  onMessage(message: Buffer, start: number, end: number, compressed: boolean): void {
    if (!this.#isDropped) this.#owner.onAttemptMessage(message, start, end, compressed);
  }

  onDrain(): void {
    this.isFull = false;
    if (!this.#isDropped) this.#owner.onAttemptDrain();
  }

  onEnd(code: StatusCode, message: string, trailers: Metadata): void {
    if (!this.#isDropped) this.#owner.onAttemptEnd(this, code, message, trailers);
  }
}
