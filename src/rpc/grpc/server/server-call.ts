// The base class of unary and streaming server calls. Each call is a single object, which also
// receives its HTTP/2 stream's events. A call starts open and becomes either answered or cancelled.
// The first transition wins, and the other is ignored. State that only some calls need is in
// `extras`, which is allocated lazily.

import { AsyncResource } from "node:async_hooks";
import { callAbortController } from "../../../base/async/call-signal.ts";
import type { CallTap } from "../../../base/call-tap.ts";
import type { ByteBudget } from "../../../base/limits/byte-budget.ts";
import { Status, type StatusCode, StatusError } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { headerListBytes } from "../../http2/header-rules.ts";
import { prepareHeaders } from "../../http2/prepared-headers.ts";
import type { HeaderList, Http2Session, Http2Stream, StreamReceiver } from "../../http2/types.ts";
import {
  acceptsEncoding,
  compressedFrame,
  decompressMessage,
  parseEncoding,
} from "../compression.ts";
import { peerOf } from "../connection-statistics.ts";
import type { DeadlineEntry, DeadlineWheel } from "../deadline-wheel.ts";
import { deadlineExceeded, type Failure, failureOf } from "../failure.ts";
import { Metadata, type MetadataLike } from "../metadata.ts";
import { causeTrailer, statusOfError, unexpectedErrorMessage } from "../rpc-error.ts";
import type { CallAccount, CallAdmission, CallObserver, ServerCall } from "../server-types.ts";
import type { Encoding, MethodInfo, Peer } from "../types.ts";
import type { CallHead, MethodStats, RegisteredMethod } from "./method-table.ts";
import type { SlowCalls } from "./slow-calls.ts";
import { clientHeaderLimit, statusHeaders, tooMuchMetadataText } from "./status-headers.ts";

/** State and settings shared by all calls of a server. */
export interface ServerCore {
  readonly clock: Clock;
  readonly deadlines: DeadlineWheel;
  readonly budget: ByteBudget;
  readonly maxReceiveMessageBytes: number;
  readonly maxSendMessageBytes: number;
  /** Number of buffered output bytes above which a stream's `write` returns false. */
  readonly streamHighWaterBytes: number;
  /** Caches one Peer object per connection. */
  readonly peers: WeakMap<Http2Session, Peer>;
  /** Admission control, if the server has any. */
  readonly admission: CallAdmission | undefined;
  /** The slow call detector, if it is enabled. */
  readonly slow: SlowCalls | undefined;
  /** Called with handler exceptions other than StatusError. */
  readonly onHandlerError: (error: unknown, method: MethodInfo) => void;
  readonly causeOfFailure: ((message: string) => string | undefined) | undefined;
  readonly beforeFailure:
    | ((call: ServerCallBase, message: string, code: StatusCode) => void)
    | undefined;
  readonly rewordFailure: ((failure: Failure, path: string) => string) | undefined;
  /** If true, calls do not get their own async context. */
  readonly sharesContext: boolean;
}

interface CallExtras {
  metadata: Metadata | undefined;
  responseHeaders: Metadata | undefined;
  trailers: Metadata | undefined;
  deadlineEntry: DeadlineEntry | undefined;
  observers: CallObserver[] | undefined;
  abort: AbortController | undefined;
  encoding: Encoding;
  compress: boolean;
}

export const okHeaders = prepareHeaders([":status", "200", "content-type", "application/grpc"]);
export const okTrailers = prepareHeaders(["grpc-status", "0"]);

const contextOptions = { requireManualDestroy: true };

export abstract class ServerCallBase implements ServerCall, StreamReceiver {
  readonly stream: Http2Stream;
  readonly deadlineMs: number;
  readonly tap: CallTap | undefined;
  protected readonly core: ServerCore;
  protected readonly head: CallHead;
  messageCompressed = false;
  receivedBytes = 0;
  sentBytes = 0;
  account: CallAccount | undefined = undefined;
  /** Request bytes charged to `account`, which are released when the call ends. */
  protected countedBytes = 0;
  protected headersSent = false;
  /** When the handler started, on the clock of `core.slow`. It is -1 if the call is not timed. */
  protected startedMs = -1;
  /** True if the client has given up on this very call, and has not merely disconnected. */
  isWithdrawn = false;
  #waitingBytes = 0;
  #phase: "open" | "answered" | "cancelled" = "open";
  #extras: CallExtras | undefined;
  /** The call's async context. Undefined until user code has run. */
  #context: AsyncResource | undefined;

  constructor(core: ServerCore, stream: Http2Stream, head: CallHead) {
    this.core = core;
    this.stream = stream;
    this.head = head;
    this.deadlineMs = head.timeoutMs;
    (head.method as RegisteredMethod).stats.started++;
    this.tap = (head.method as RegisteredMethod).tapOf?.(this, stream.session);
    if (head.timeoutMs !== Number.POSITIVE_INFINITY) {
      this.deadlineMs = core.clock.now() + head.timeoutMs;
      this.#ensureExtras().deadlineEntry = core.deadlines.add(this.deadlineMs, () =>
        this.failCall(deadlineExceeded),
      );
    }
  }

  get method(): MethodInfo {
    return this.head.method as RegisteredMethod;
  }

  get headers(): HeaderList {
    return this.head.headers;
  }

  protected get stats(): MethodStats {
    return (this.head.method as RegisteredMethod).stats;
  }

  get metadata(): Metadata {
    const extras = this.#ensureExtras();
    extras.metadata ??= Metadata.fromHeaders(this.head.headers);
    return extras.metadata;
  }

  get peer(): Peer {
    const { session } = this.stream;
    let peer = this.core.peers.get(session);
    if (peer === undefined) {
      peer = peerOf(session);
      this.core.peers.set(session, peer);
    }
    return peer;
  }

  get cancelled(): boolean {
    return this.#phase === "cancelled";
  }

  get isOpen(): boolean {
    return this.#phase === "open";
  }

  get signal(): AbortSignal {
    const extras = this.#ensureExtras();
    if (extras.abort === undefined) {
      extras.abort = callAbortController();
      if (this.#phase === "cancelled") {
        extras.abort.abort(new StatusError(Status.CANCELLED, "the call was cancelled"));
      }
    }
    return extras.abort.signal;
  }

  get responseEncoding(): Encoding {
    return this.#extras?.encoding ?? "identity";
  }

  set responseEncoding(encoding: Encoding) {
    if (!this.isOpen) return;
    if (this.headersSent)
      throw new StatusError(Status.INTERNAL, "response headers are already sent");
    const isUsable =
      parseEncoding(encoding) === encoding && acceptsEncoding(this.head.acceptEncoding, encoding);
    this.#ensureExtras().encoding = isUsable ? encoding : "identity";
  }

  get compress(): boolean {
    return this.#extras?.compress ?? true;
  }

  set compress(value: boolean) {
    this.#ensureExtras().compress = value;
  }

  sendHeaders(metadata: MetadataLike): void {
    if (!this.isOpen) return;
    if (this.headersSent)
      throw new StatusError(Status.INTERNAL, "response headers are already sent");
    this.#ensureExtras().responseHeaders = Metadata.from(metadata);
    this.flushHeaders();
  }

  setTrailers(metadata: MetadataLike): void {
    this.#ensureExtras().trailers = Metadata.from(metadata);
  }

  observe(observer: CallObserver): void {
    const extras = this.#ensureExtras();
    extras.observers ??= [];
    extras.observers.push(observer);
  }

  abstract onData(source: Buffer, start: number, end: number, endStream: boolean): void;
  abstract onTrailers(headers: HeaderList): void;
  abstract onWritable(): void;
  /** Notifies the handler. Called once, after the call is marked as cancelled. */
  protected abstract onCancelled(): void;

  onReset(_errorCode: number, reason: string): void {
    this.isWithdrawn = !this.stream.session.closed;
    this.#cancel(Status.CANCELLED, reason);
  }

  /** Sends the response headers if they have not been sent yet. */
  protected flushHeaders(): void {
    if (this.headersSent) return;
    this.headersSent = true;
    const extras = this.#extras;
    if (extras === undefined || (!extras.responseHeaders && extras.encoding === "identity")) {
      this.stream.sendHeaders(okHeaders, false);
      return;
    }
    const list = okHeaders.list.slice();
    if (extras.encoding !== "identity") list.push("grpc-encoding", extras.encoding);
    extras.responseHeaders?.appendTo(list);
    const bytes = headerListBytes(list);
    const limitBytes = this.#limitFor(list);
    if (bytes <= limitBytes || !this.isOpen) return this.stream.sendHeaders(list, false);
    this.headersSent = false;
    this.failCall(failureOf(Status.RESOURCE_EXHAUSTED, tooMuchMetadataText(bytes, limitBytes)));
  }

  protected countSent(messages: number, bytes: number): void {
    const { stats } = this;
    stats.messagesSent += messages;
    stats.bytesSent += bytes;
    this.sentBytes += bytes;
    if (this.isOpen) this.tap?.onSent(bytes);
    this.stream.session.messagesSent += messages;
  }

  protected countReceived(message: Buffer, start: number, end: number): void {
    const bytes = end - start;
    this.tap?.onRequest(message, start, end);
    const { stats } = this;
    stats.messagesReceived++;
    stats.bytesReceived += bytes;
    this.receivedBytes += bytes;
    this.stream.session.messagesReceived++;
  }

  /** Queues one message. The response headers must already have been sent. */
  protected sendMessage(source: Uint8Array, start: number, end: number): void {
    this.countSent(1, end - start);
    const extras = this.#extras;
    if (extras === undefined || extras.encoding === "identity" || !extras.compress) {
      this.stream.sendMessage(source, start, end, false);
      return;
    }
    const frame = compressedFrame(extras.encoding, source.subarray(start, end));
    this.stream.sendData(frame, 0, frame.length, false);
  }

  /**
   * True if the response consists of only the default headers, one uncompressed message and the
   * default trailers.
   */
  protected get isPlainReply(): boolean {
    const extras = this.#extras;
    return (
      !this.headersSent &&
      (extras === undefined || (extras.encoding === "identity" && extras.trailers === undefined))
    );
  }

  /**
   * Marks the call as answered. Returns false if it has already ended. A second answer is reported
   * as a handler error.
   */
  protected beginAnswer(code: StatusCode, message: string): boolean {
    if (this.#phase === "cancelled") return false;
    if (this.#phase === "answered") {
      this.failUnexpected(new Error("a call was answered twice"));
      return false;
    }
    this.#phase = "answered";
    this.#settle(code, message);
    if (this.startedMs >= 0) this.#checkDuration(code);
    return true;
  }

  #checkDuration(code: StatusCode): void {
    try {
      this.core.slow?.check(this, this.startedMs, code);
    } catch (error) {
      this.failUnexpected(error);
    }
  }

  /**
   * Sends the status that ends the call. A caller that is answering must first get true from
   * `beginAnswer`.
   */
  protected sendStatus(code: StatusCode, message: string, trailers: Metadata | undefined): void {
    const common = this.#extras?.trailers;
    if (code === Status.OK && common === undefined && trailers === undefined) {
      this.flushHeaders();
      this.stream.sendTrailers(okTrailers);
    } else {
      if (code !== Status.OK) this.core.beforeFailure?.(this, message, code);
      const cause = code === Status.OK ? undefined : this.core.causeOfFailure?.(message);
      const metadata = cause === undefined ? [] : [causeTrailer, cause];
      common?.appendTo(metadata);
      trailers?.appendTo(metadata);
      const before = this.headersSent ? [] : okHeaders.list;
      const list = statusHeaders(before, code, message, metadata, this.#limitFor(metadata));
      if (this.headersSent) this.stream.sendTrailers(list);
      else this.stream.sendHeaders(list, true);
      this.headersSent = true;
    }
  }

  /** Decompresses a request message. On failure, it ends the call and returns undefined. */
  protected decompress(source: Buffer, start: number, end: number): Buffer | undefined {
    const decompressed = decompressMessage(
      this.head.encoding,
      source,
      start,
      end,
      this.core.maxReceiveMessageBytes,
    );
    if (Buffer.isBuffer(decompressed)) return decompressed;
    this.failCall(decompressed);
    return undefined;
  }

  /**
   * Submits the call to admission control. If it is rejected, this fails the call and returns
   * false.
   */
  enter(admission: CallAdmission): boolean {
    const { session } = this.stream;
    session.account ??= admission.accountOf(session);
    const account = session.account as CallAccount;
    const refusal = account.enter();
    if (refusal === undefined) this.account = account;
    else this.failCall(failureOf(Status.RESOURCE_EXHAUSTED, refusal));
    return refusal === undefined;
  }

  /** Fails the call on the server's initiative. The handler sees this as a cancellation. */
  failCall(failure: Failure, trailers?: Metadata): void {
    if (!this.isOpen) return;
    const { code, message } = failure;
    const text = this.core.rewordFailure?.(failure, this.method.path) ?? message;
    this.sendStatus(code, text, trailers);
    this.#cancel(code, message);
  }

  /**
   * Runs user code in the call's own async context. Every callback into user code from a socket or
   * timer goes through this method. An AsyncLocalStorage store that the code enters is visible to
   * the call's later callbacks and to no other call.
   */
  inContext<Self, Args extends unknown[]>(
    run: (this: Self, ...args: Args) => void,
    self: Self,
    ...args: Args
  ): void {
    if (this.core.sharesContext) {
      run.apply(self, args);
      return;
    }
    const context = this.#context ?? new AsyncResource("PortalCall", contextOptions);
    context.runInAsyncScope(this.#runAndCaptureContext<Self, Args>, this, run, self, args);
  }

  #runAndCaptureContext<Self, Args extends unknown[]>(
    run: (this: Self, ...args: Args) => void,
    self: Self,
    args: Args,
  ): void {
    try {
      run.apply(self, args);
    } catch (error) {
      // Fail only this call, so that the other calls on the connection continue.
      this.failUnexpected(error);
      this.failCall(failureOf(Status.INTERNAL, unexpectedErrorMessage));
    } finally {
      // Since Node 24, an AsyncResource does not retain stores entered in its scope, so capture the
      // context again.
      if (this.isOpen) this.#context = new AsyncResource("PortalCall", contextOptions);
    }
  }

  /** Fails the call with the status for an exception from a handler or interceptor. */
  failWith(error: unknown): void {
    const status = statusOfError(error);
    // An AbortError after cancellation is the expected reaction to the call's signal, so it is not
    // reported.
    const isAborted = this.cancelled && error instanceof Error && error.name === "AbortError";
    if (status.unexpected && !isAborted) this.failUnexpected(error);
    this.tap?.onAnswer(status.code, status.message);
    this.failCall(status, status.metadata);
  }

  /**
   * Handles the return value of a callback that should return nothing. If the callback was async,
   * its rejection fails the call.
   */
  protected guard(result: unknown): void {
    if (result instanceof Promise) {
      result.catch((error) => this.failWith(error));
    }
  }

  /** Reports an unexpected handler exception to `onHandlerError`. */
  protected failUnexpected(error: unknown): void {
    this.core.onHandlerError(error, this.method);
  }

  #limitFor(metadata: HeaderList): number {
    return clientHeaderLimit(this.stream.session.peerHeaderListBytesMax, this.headers, metadata);
  }

  /**
   * Charges a complete message to the partial message budget while it waits for the client to
   * half-close. Fails the call if the budget is exhausted.
   */
  protected beginWaiting({ length }: Buffer): void {
    // Many clients half-close every request with a separate frame. Exempt small messages, so that
    // other clients' large messages cannot lock them out.
    if (length <= 1024) return;
    const { budget } = this.core;
    const bytes = Math.min(length, budget.limitBytes);
    if (!budget.tryAcquire(bytes)) {
      const text = `grpc: unfinished requests exceed the memory limit (${budget.limitBytes} bytes)`;
      return this.failCall(failureOf(Status.RESOURCE_EXHAUSTED, text));
    }
    this.#waitingBytes = bytes;
  }

  protected endWaiting(): void {
    if (this.#waitingBytes === 0) return;
    this.core.budget.release(this.#waitingBytes);
    this.#waitingBytes = 0;
  }

  #cancel(code: StatusCode, reason: string): void {
    if (this.#phase !== "open") return;
    this.#phase = "cancelled";
    this.tap?.onCancel(code, reason);
    this.inContext(this.#notifyCancelled, this, code, reason);
  }

  #notifyCancelled(code: StatusCode, reason: string): void {
    this.#settle(code, reason);
    if (this.startedMs >= 0) this.#checkDuration(code);
    this.#extras?.abort?.abort(new StatusError(code, reason));
    this.onCancelled();
  }

  #settle(code: StatusCode, message: string): void {
    const handled = this.stats.handled;
    const counted = code >= 0 && code < handled.length ? code : Status.UNKNOWN;
    handled[counted] = (handled[counted] as number) + 1;
    this.account?.leave(this.countedBytes);
    this.endWaiting();
    const extras = this.#extras;
    if (extras === undefined) return;
    if (extras.deadlineEntry !== undefined) this.core.deadlines.remove(extras.deadlineEntry);
    if (extras.observers === undefined) return;
    for (const observer of extras.observers) {
      try {
        this.guard(observer.onEnd(code, message));
      } catch (error) {
        this.failUnexpected(error);
      }
    }
  }

  #ensureExtras(): CallExtras {
    this.#extras ??= {
      metadata: undefined,
      responseHeaders: undefined,
      trailers: undefined,
      deadlineEntry: undefined,
      observers: undefined,
      abort: undefined,
      encoding: "identity",
      compress: true,
    };
    return this.#extras;
  }
}
