// What unary and streaming calls on the server share: one object per call, which is the stream's
// receiver itself. The life of a call is open -> answered | cancelled; whichever comes first decides,
// and the other is ignored. What only some calls need lives in `extras`, made when first needed.

import { AsyncResource } from "node:async_hooks";
import { callAbortController } from "../../../base/async/call-signal.ts";
import type { ByteBudget } from "../../../base/limits/byte-budget.ts";
import { Status, type StatusCode, StatusError } from "../../../base/status.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { headerListBytes } from "../../http2/header-rules.ts";
import { prepareHeaders } from "../../http2/prepared-headers.ts";
import type { HeaderList, Http2Session, Http2Stream, StreamReceiver } from "../../http2/types.ts";
import { acceptsEncoding, compressedFrame, expandMessage, parseEncoding } from "../compression.ts";
import type { DeadlineEntry, DeadlineWheel } from "../deadline-wheel.ts";
import { causeTrailer } from "../failure-cause.ts";
import { Metadata, type MetadataLike } from "../metadata.ts";
import { peerOf } from "../peer.ts";
import { statusOfError, unexpectedErrorMessage } from "../rpc-error.ts";
import type {
  CallAccount,
  CallAdmission,
  CallObserver,
  Encoding,
  MethodInfo,
  Peer,
  ServerCall,
} from "../types.ts";
import type { CallHead, MethodStats, RegisteredMethod } from "./method-table.ts";
import type { SlowCalls } from "./slow-calls.ts";
import { limitOfClient, statusHeaders, tooMuchMetadataText } from "./status-headers.ts";

/** What all calls of one server share. */
export interface ServerCore {
  readonly clock: Clock;
  readonly deadlines: DeadlineWheel;
  readonly budget: ByteBudget;
  readonly maxReceiveMessageBytes: number;
  readonly maxSendMessageBytes: number;
  /** Output of one stream above which `write` says to wait. */
  readonly streamHighWaterBytes: number;
  /** One Peer object per connection. */
  readonly peers: WeakMap<Http2Session, Peer>;
  /** Set when calls are counted. */
  readonly admission: CallAdmission | undefined;
  /** Set when calls that take long are to be told. */
  readonly slow: SlowCalls | undefined;
  /** Told of exceptions out of handlers that are no StatusError. */
  readonly onHandlerError: (error: unknown, method: MethodInfo) => void;
  readonly causeOfFailure: ((message: string) => string | undefined) | undefined;
  /** Calls have no asynchronous contexts of their own. */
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
  protected readonly core: ServerCore;
  protected readonly head: CallHead;
  messageCompressed = false;
  account: CallAccount | undefined = undefined;
  /** Of its message, as the account knows. */
  protected countedBytes = 0;
  protected headersSent = false;
  /** When the handler began, by `core.slow`; -1: nobody asks. */
  protected startedMs = -1;
  #waitingBytes = 0;
  #phase: "open" | "answered" | "cancelled" = "open";
  #extras: CallExtras | undefined;
  /** Undefined as long as none of the user's code has run. */
  #context: AsyncResource | undefined;

  constructor(core: ServerCore, stream: Http2Stream, head: CallHead) {
    this.core = core;
    this.stream = stream;
    this.head = head;
    this.deadlineMs = head.timeoutMs;
    (head.method as RegisteredMethod).stats.started++;
    if (head.timeoutMs !== Number.POSITIVE_INFINITY) {
      this.deadlineMs = core.clock.now() + head.timeoutMs;
      this.#ensureExtras().deadlineEntry = core.deadlines.add(this.deadlineMs, () =>
        this.#onDeadline(),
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
  /** Tells the handler; called once, after the call was marked as cancelled. */
  protected abstract onCancelled(): void;

  onReset(_errorCode: number, reason: string): void {
    this.#cancel(Status.CANCELLED, reason);
  }

  /** Sends the response headers unless they are sent. */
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
    this.failCall(Status.RESOURCE_EXHAUSTED, tooMuchMetadataText(bytes, limitBytes));
  }

  protected countSent(messages: number, bytes: number): void {
    const { stats } = this;
    stats.messagesSent += messages;
    stats.bytesSent += bytes;
    this.stream.session.messagesSent += messages;
  }

  protected countReceived(bytes: number): void {
    const { stats } = this;
    stats.messagesReceived++;
    stats.bytesReceived += bytes;
    this.stream.session.messagesReceived++;
  }

  /** Queues one message; the headers must be sent. */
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

  /** True when nothing but the fixed headers, one message and the fixed trailers is to be sent. */
  protected get isPlainReply(): boolean {
    const extras = this.#extras;
    return (
      !this.headersSent &&
      (extras === undefined || (extras.encoding === "identity" && extras.trailers === undefined))
    );
  }

  /** Marks the call as answered. False when it has ended; a second answer is told as the handler's error. */
  protected beginAnswer(code: StatusCode, message: string): boolean {
    if (this.#phase === "cancelled") return false;
    if (this.#phase === "answered") {
      this.failUnexpected(new Error("a call was answered twice"));
      return false;
    }
    this.#phase = "answered";
    this.#settle(code, message);
    if (this.startedMs < 0) return true;
    try {
      this.core.slow?.check(this, this.startedMs, code);
    } catch (error) {
      this.failUnexpected(error);
    }
    return true;
  }

  /** Sends the status that ends the call. `beginAnswer` must have been true. */
  protected sendStatus(code: StatusCode, message: string, trailers: Metadata | undefined): void {
    const common = this.#extras?.trailers;
    if (code === Status.OK && common === undefined && trailers === undefined) {
      this.flushHeaders();
      this.stream.sendTrailers(okTrailers);
    } else {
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

  /** Expands a compressed request message, or ends the call with the reason why not. */
  protected expand(source: Buffer, start: number, end: number): Buffer | undefined {
    const expanded = expandMessage(
      this.head.encoding,
      source,
      start,
      end,
      this.core.maxReceiveMessageBytes,
    );
    if (Buffer.isBuffer(expanded)) return expanded;
    this.failCall(expanded.code, expanded.message);
    return undefined;
  }

  /** Counts the call among those under way; false when it was refused. */
  enter(admission: CallAdmission): boolean {
    const { session } = this.stream;
    session.account ??= admission.accountOf(session);
    const account = session.account as CallAccount;
    const refusal = account.enter();
    if (refusal === undefined) this.account = account;
    else this.failCall(Status.RESOURCE_EXHAUSTED, refusal);
    return refusal === undefined;
  }

  /** Ends the call with an error that the handler did not ask for; to the handler it is a cancel. */
  failCall(code: StatusCode, message: string, trailers?: Metadata): void {
    if (!this.isOpen) return;
    this.sendStatus(code, message, trailers);
    this.#cancel(code, message);
  }

  /**
   * Every call of code that the server's user gave, from a socket or timer, goes this way: it runs in the call's own
   * asynchronous context. What it enters there is still there the next time, and for no other call.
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
    context.runInAsyncScope(this.#runAndKeep<Self, Args>, this, run, self, args);
  }

  #runAndKeep<Self, Args extends unknown[]>(
    run: (this: Self, ...args: Args) => void,
    self: Self,
    args: Args,
  ): void {
    try {
      run.apply(self, args);
    } catch (error) {
      // Other calls of the connection go on.
      this.failUnexpected(error);
      this.failCall(Status.INTERNAL, unexpectedErrorMessage);
    } finally {
      // From Node 24 on a resource does not keep what was entered in its scope.
      if (this.isOpen) this.#context = new AsyncResource("PortalCall", contextOptions);
    }
  }

  /** Ends the call by what a handler or an interceptor has thrown. */
  failWith(error: unknown): void {
    const status = statusOfError(error);
    // To stop when the client has left is what the call's signal asks for.
    const isAborted = this.cancelled && error instanceof Error && error.name === "AbortError";
    if (status.unexpected && !isAborted) this.failUnexpected(error);
    this.failCall(status.code, status.message, status.metadata);
  }

  /** What a user's function has returned where nothing is expected: an async one must not fail unheard. */
  protected guard(result: unknown): void {
    if (result instanceof Promise) {
      result.catch((error) => this.failWith(error));
    }
  }

  /** An exception out of the handler. */
  protected failUnexpected(error: unknown): void {
    this.core.onHandlerError(error, this.method);
  }

  #limitFor(metadata: HeaderList): number {
    return limitOfClient(this.stream.session.peerHeaderListBytesMax, this.headers, metadata);
  }

  #onDeadline(): void {
    this.failCall(Status.DEADLINE_EXCEEDED, "context deadline exceeded");
  }

  /** A whole message waits for the end of its request, and counts as partly received. Without room the call ends. */
  protected beginWaiting({ length }: Buffer): void {
    // Many clients end every request with a frame of its own: the long messages of others must not keep them out.
    if (length <= 1024) return;
    const { budget } = this.core;
    const bytes = Math.min(length, budget.limitBytes);
    if (!budget.tryAcquire(bytes)) {
      const text = `grpc: unfinished requests hold more than max (${budget.limitBytes})`;
      return this.failCall(Status.RESOURCE_EXHAUSTED, text);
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
    this.inContext(this.#tellCancelled, this, code, reason);
  }

  #tellCancelled(code: StatusCode, reason: string): void {
    this.#settle(code, reason);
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
