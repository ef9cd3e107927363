// One client call. It waits for a connection, runs on an HTTP/2 stream and ends exactly once. If
// the server refuses the stream without processing it, the call is retried transparently on a new
// stream. For that purpose, written messages are buffered up to a limit until the server responds.

import type { ByteBudget } from "../../../base/limits/byte-budget.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import { findHeader, headerListBytes } from "../../http2/header-rules.ts";
import {
  type ClientHttp2Session,
  ErrorCode,
  type HeaderList,
  type Http2Stream,
  type PreparedHeaders,
  type StreamReceiver,
} from "../../http2/types.ts";
import type {
  CallOptions,
  ClientCallHandle,
  ClientCallListener,
  WriteOptions,
} from "../client-types.ts";
import { compressedFrame, decompressMessage, parseEncoding } from "../compression.ts";
import { peerOf } from "../connection-statistics.ts";
import type { DeadlineWheel } from "../deadline-wheel.ts";
import {
  cancelled,
  channelClosing,
  deadlineExceeded,
  type Failure,
  failureOf,
  LocalTrailers,
  tooLargeToSend,
} from "../failure.ts";
import { frameHeaderBytes, MessageReader } from "../message-reader.ts";
import type { Metadata } from "../metadata.ts";
import { UnsentTrailers } from "../rpc-error.ts";
import type { Subchannel } from "../subchannel/subchannel.ts";
import type { MethodInfo, Peer } from "../types.ts";
import { CallWatch, type WatchedCall } from "./call-watch.ts";
import { localOutcome, type Outcome, type ResponseRules } from "./outcome.ts";

/** The services that a call needs from its channel. */
export interface CallOwner {
  readonly deadlines: DeadlineWheel;
  readonly budget: ByteBudget;
  readonly streamHighWaterBytes: number;
  readonly responses: ResponseRules;
  nowMs(): number;
  /** Builds the call's request headers, with the timeout that remains now. */
  headersFor(call: ClientCall, session: ClientHttp2Session): HeaderList | PreparedHeaders;
  /** Finds a session for the call. Calls its `begin` or `finish` method, now or later. */
  place(call: ClientCall): void;
  /** Returns why the call has no session yet. */
  waitReasonOf(call: ClientCall): string;
  /** Returns true if the channel is closed and its grace period has expired. */
  isGraceExpired(): boolean;
  /**
   * Called once, when the call no longer needs a session. Its listener may still have messages to
   * read.
   */
  onFinished(call: ClientCall, code: StatusCode): void;
}

interface Output {
  readonly frame: Uint8Array;
  readonly start: number;
  readonly end: number;
  /** True if `frame` already starts with the 5-byte message prefix. */
  readonly prefixed: boolean;
}

/**
 * Limits for transparent retries: the bytes buffered (a single message may be larger) and the
 * number of consecutive refusals that fail the call.
 */
const maxRetryBufferBytes = 262_144;
const maxRefusals = 4;
/**
 * Most servers reject headers above this size. Some close the connection instead, without having
 * advertised a limit.
 */
const largeHeaderBytes = 16_384;

export class ClientCall implements ClientCallHandle, StreamReceiver, WatchedCall {
  readonly method: MethodInfo;
  readonly options: CallOptions;
  readonly deadlineMs: number;
  /** The metadata that the call credentials returned, once they have been invoked. */
  authorization: Metadata | undefined;
  /**
   * The subchannel whose counters include this call. The channel sets it whenever it assigns a
   * session.
   */
  subchannel: Subchannel | undefined = undefined;
  readonly #owner: CallOwner;
  readonly #listener: ClientCallListener;
  readonly #maxReceiveBytes: number;
  readonly #maxSendBytes: number;
  #ended = false;
  #stream: Http2Stream | undefined;
  #session: ClientHttp2Session | undefined;
  #isReleased = false;
  #headerBytes = 0;
  #refusals = 0;
  readonly #reader: MessageReader;
  /**
   * Messages buffered for a transparent retry. Undefined once such a retry is no longer possible.
   */
  #retryBuffer: Output[] | undefined = [];
  #retryBufferBytes = 0;
  #attempts = 0;
  #halfClosed = false;
  #paused = false;
  #reading = false;
  #needsDrain = false;
  #responseHeaders: HeaderList | undefined;
  /** The received status, held until the messages that precede it have been delivered. */
  #outcome: Outcome | undefined;
  #watch: CallWatch | undefined;

  constructor(
    owner: CallOwner,
    method: MethodInfo,
    options: CallOptions,
    limits: { readonly maxReceiveBytes: number; readonly maxSendBytes: number },
    deadlineMs: number,
    listener: ClientCallListener,
  ) {
    this.#owner = owner;
    this.method = method;
    this.options = options;
    this.deadlineMs = deadlineMs;
    this.#listener = listener;
    this.#maxReceiveBytes = limits.maxReceiveBytes;
    this.#maxSendBytes = limits.maxSendBytes;
    this.#reader = new MessageReader(limits.maxReceiveBytes, owner.budget);
  }

  /** Starts watching the deadline and the signal, and asks the channel for a session. */
  start(nowMs: number): void {
    const { signal } = this.options;
    if (signal?.aborted) return this.finishLater(cancelled);
    if (this.deadlineMs <= nowMs) return this.finishLater(deadlineExceeded);
    if (signal !== undefined || this.deadlineMs !== Number.POSITIVE_INFINITY) {
      this.#watch = new CallWatch(this, this.deadlineMs, signal, this.#owner.deadlines);
    }
    this.#owner.place(this);
  }

  get peer(): Peer | undefined {
    return this.#session && peerOf(this.#session);
  }

  get waitReason(): string {
    if (this.#isReleased) return "";
    if (this.#stream === undefined) return this.#owner.waitReasonOf(this);
    if (this.#stream.id !== 0) return "";
    return `still queued behind the server's limit of ${this.#session?.streamsMax} concurrent calls`;
  }

  get ended(): boolean {
    return this.#ended;
  }

  /** Number of times that the call has been sent. */
  get attempts(): number {
    return this.#attempts;
  }

  /** Sends the call on the session that the channel picked. */
  begin(session: ClientHttp2Session): void {
    if (this.#ended) return;
    const headers = this.#owner.headersFor(this, session);
    this.#headerBytes = Array.isArray(headers) ? headerListBytes(headers) : 0;
    if (this.#headerBytes > session.peerHeaderListBytesMax) {
      const sizes = `${this.#headerBytes} vs. ${session.peerHeaderListBytesMax}`;
      const text = `trying to send metadata larger than the server's limit (${sizes})`;
      this.finishLater(failureOf(Status.RESOURCE_EXHAUSTED, text));
      return;
    }
    const refusal = this.options.stamper?.admit(session.announcement);
    if (refusal) return this.finishLater(failureOf(refusal.code, refusal.message));
    // A server that rotates its connections is healthy, so reset the count. Under load, one call
    // can be refused by many rotations in a row.
    if (this.#session?.farewell?.isRenewal) this.#refusals = 0;
    this.#session = session;
    this.#attempts++;
    const buffered = this.#retryBuffer as Output[];
    const endsWithHeaders = this.#halfClosed && buffered.length === 0;
    const stream = session.request(headers, endsWithHeaders, this);
    this.#stream = stream;
    for (let i = 0; i < buffered.length; i++) {
      this.#send(buffered[i] as Output, this.#halfClosed && i === buffered.length - 1);
    }
    this.#limitRetryBuffer();
    if (this.#needsDrain && stream.bufferedBytes <= this.#owner.streamHighWaterBytes) {
      queueMicrotask(() => this.onWritable());
    }
  }

  write(source: Uint8Array, start: number, end: number, options?: WriteOptions): boolean {
    if (this.#isReleased && !this.#ended) {
      // The server has finished, so drop the message. Signal backpressure until the next event loop
      // turn, so that the caller can read the response.
      if (!this.#needsDrain) setImmediate(() => this.onWritable());
      this.#needsDrain = true;
      return false;
    }
    if (!this.#enqueue(source, start, end, options?.compress ?? true, false)) return true;
    const waitingBytes = this.#stream?.bufferedBytes ?? this.#retryBufferBytes;
    if (waitingBytes <= this.#owner.streamHighWaterBytes) return true;
    this.#needsDrain = true;
    return false;
  }

  writeLast(source: Uint8Array, start: number, end: number): void {
    this.#enqueue(source, start, end, true, true);
  }

  halfClose(): void {
    if (this.#ended || this.#halfClosed) return;
    this.#halfClosed = true;
    this.#stream?.sendData(noBytes, 0, 0, true);
  }

  cancel(reason = cancelled.message): void {
    this.abort(failureOf(Status.CANCELLED, reason));
  }

  pause(): void {
    this.#paused = true;
  }

  resume(): void {
    if (!this.#paused) return;
    this.#paused = false;
    if (!this.#ended) this.#read();
  }

  onHeaders(headers: HeaderList, endStream: boolean): void {
    const isInformational = headers[1]?.[0] === "1";
    if (this.#ended || isInformational) return;
    this.#retryBuffer = undefined;
    const { responses } = this.#owner;
    const outcome = responses.ofHeaders(headers, endStream, this.subchannel);
    if (outcome === undefined) {
      this.#responseHeaders = headers;
      this.#listener.onHeaders(responses.metadataOf(headers));
      return;
    }
    if (!endStream) this.#resetStream(ErrorCode.CANCEL);
    this.#onOutcome(outcome);
  }

  onData(source: Buffer, start: number, end: number, endStream: boolean): void {
    if (this.#ended) return;
    this.#reader.push(source, start, end);
    if (!endStream) return this.#read();
    this.#onOutcome(this.#owner.responses.ofMissingTrailers(this.#responseHeaders ?? []));
  }

  onTrailers(trailers: HeaderList): void {
    if (this.#ended) return;
    const headers = this.#responseHeaders ?? [];
    this.#onOutcome(this.#owner.responses.ofTrailers(trailers, headers, this.subchannel));
  }

  onReset(errorCode: number, reason: string): void {
    if (this.#isReleased) return;
    const wasSent = this.#stream?.id !== 0;
    this.#stream = undefined;
    const { closed, farewell } = this.#session as ClientHttp2Session;
    const isUnanswered = wasSent && this.#responseHeaders === undefined;
    if (farewell?.errorCode && isUnanswered && this.#headerBytes > largeHeaderBytes) {
      // The metadata probably caused the GOAWAY, so a retry would take down the next connection
      // too.
      const text = `${reason} after sending ${this.#headerBytes} bytes of metadata, which probably exceeds the server's limit`;
      return this.#onOutcome(localOutcome(failureOf(Status.RESOURCE_EXHAUSTED, text)));
    }
    if (errorCode === ErrorCode.REFUSED_STREAM && this.#retryTransparently()) return;
    if (this.#owner.isGraceExpired()) return this.#onOutcome(localOutcome(channelClosing));
    const reset = { errorCode, reason, isLost: closed, goAwayCode: farewell?.errorCode };
    const outcome = this.#owner.responses.ofReset(reset, this.#responseHeaders ?? []);
    // The server may notice the deadline and cancel the stream before the local timer fires.
    const isLate = outcome.code === Status.CANCELLED && this.#owner.nowMs() >= this.deadlineMs;
    this.#onOutcome(isLate ? localOutcome(deadlineExceeded) : outcome);
  }

  onWritable(): void {
    if (!this.#needsDrain || this.#ended) return;
    this.#needsDrain = false;
    this.#listener.onDrain();
  }

  /** Ends a call that no server has started to process. */
  finish(failure: Failure): void {
    this.#finish(failure.code, failure.message, new UnsentTrailers(failure.reason));
  }

  /**
   * Like `finish`, but deferred to a microtask, because the caller may not have the call's handle
   * yet.
   */
  finishLater(failure: Failure): void {
    queueMicrotask(() => this.finish(failure));
  }

  abort(failure: Failure): void {
    if (this.#attempts === 0) return this.finish(failure);
    this.#resetStream(ErrorCode.CANCEL);
    this.#finish(failure.code, failure.message, new LocalTrailers(failure.reason));
  }

  /** Sends a message, buffers it, or does both. Returns false if the message is dropped. */
  #enqueue(
    source: Uint8Array,
    start: number,
    end: number,
    compress: boolean,
    isLast: boolean,
  ): boolean {
    if (this.#isReleased || this.#halfClosed) return false;
    if (end - start > this.#maxSendBytes) {
      const failure = tooLargeToSend(end - start, this.#maxSendBytes);
      this.#resetStream(ErrorCode.CANCEL);
      // Defer the failure, so that the listener is not invoked from inside `write`.
      queueMicrotask(() => this.abort(failure));
      return false;
    }
    this.#halfClosed = isLast;
    const output = this.#frame(source, start, end, compress);
    if (this.#retryBuffer !== undefined) {
      // V8 allocates 17 slots on the first push, and most calls send only one message.
      if (this.#retryBuffer.length === 0) this.#retryBuffer = [output];
      else this.#retryBuffer.push(output);
      this.#retryBufferBytes += frameHeaderBytes + output.end - output.start;
    }
    if (this.#stream === undefined) return true;
    this.#send(output, isLast);
    this.#limitRetryBuffer();
    return true;
  }

  #frame(source: Uint8Array, start: number, end: number, compress: boolean): Output {
    const { encoding = "identity" } = this.options;
    if (encoding === "identity" || !compress) return { frame: source, start, end, prefixed: false };
    const frame = compressedFrame(encoding, source.subarray(start, end));
    return { frame, start: 0, end: frame.length, prefixed: true };
  }

  #send(output: Output, endStream: boolean): void {
    const stream = this.#stream as Http2Stream;
    stream.session.messagesSent++;
    const stamped = this.options.stamper?.stamp(output.frame, output.start, output.end);
    if (stamped) stream.sendMessage(stamped, 0, stamped.length, endStream);
    else if (output.prefixed) stream.sendData(output.frame, output.start, output.end, endStream);
    else stream.sendMessage(output.frame, output.start, output.end, endStream);
  }

  #limitRetryBuffer(): void {
    if (this.#retryBufferBytes > maxRetryBufferBytes && this.#retryBuffer?.length !== 1)
      this.#retryBuffer = undefined;
  }

  /**
   * Retries the call transparently on another session. Returns false if its messages are no longer
   * buffered or it was refused too often.
   */
  #retryTransparently(): boolean {
    if (this.#retryBuffer === undefined) return false;
    if (!this.#session?.farewell?.isRenewal && ++this.#refusals >= maxRefusals) return false;
    this.#owner.place(this);
    return true;
  }

  /** Delivers the received messages and then the status. Reentrant calls return immediately. */
  #read(): void {
    if (this.#reading) return;
    this.#reading = true;
    const reader = this.#reader;
    while (!this.#ended && !this.#paused && reader.next()) this.#onMessage(reader);
    this.#reading = false;
    if (this.#ended) return;
    if (reader.failure !== undefined) {
      const headers = this.#responseHeaders ?? [];
      const { responses } = this.#owner;
      this.abort(responses.ofBadMessage(reader.failure, headers, this.#maxReceiveBytes));
      return;
    }
    const credit = reader.takeCredit();
    if (credit > 0) this.#stream?.consume(credit);
    if (this.#outcome === undefined || this.#paused) return;
    let { code, message } = this.#outcome;
    if (reader.isMidMessage && code === Status.OK) {
      code = Status.INTERNAL;
      message = "unexpected EOF in a response message";
    }
    this.#finish(code, message, this.#outcome.trailers);
  }

  #onMessage(reader: MessageReader): void {
    if (this.#stream !== undefined) this.#stream.session.messagesReceived++;
    if (!reader.compressed) {
      this.#listener.onMessage(reader.message, reader.start, reader.end, false);
      return;
    }
    const name = findHeader(this.#responseHeaders ?? [], "grpc-encoding");
    const encoding = parseEncoding(name);
    if (encoding === undefined) {
      const text = `grpc: Decompressor is not installed for grpc-encoding ${JSON.stringify(name)}`;
      return this.abort(failureOf(Status.INTERNAL, text));
    }
    const { message, start, end } = reader;
    const decompressed = decompressMessage(encoding, message, start, end, this.#maxReceiveBytes);
    if (Buffer.isBuffer(decompressed))
      this.#listener.onMessage(decompressed, 0, decompressed.length, true);
    else this.abort(decompressed);
  }

  #onOutcome(outcome: Outcome): void {
    this.#outcome = outcome;
    this.#read();
    if (this.#ended) return;
    // The listener is paused, and it may resume only after writing everything, or never. Release
    // the stream and unblock the writer now.
    this.#release(outcome.code);
    this.onWritable();
  }

  #resetStream(errorCode: number): void {
    const stream = this.#stream;
    this.#stream = undefined;
    stream?.reset(errorCode);
  }

  /** Releases the stream and notifies the channel that the call no longer needs it. */
  #release(code: StatusCode): void {
    if (this.#isReleased) return;
    this.#isReleased = true;
    this.#retryBuffer = undefined;
    // The server has finished the call, so any unsent request data is useless.
    if (!this.#halfClosed || this.#stream?.bufferedBytes) this.#resetStream(ErrorCode.NO_ERROR);
    this.#stream = undefined;
    this.#owner.onFinished(this, code);
  }

  #finish(code: StatusCode, message: string, trailers: Metadata): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#reader.release();
    this.#watch?.stop();
    this.#release(code);
    this.#listener.onEnd(code, message, trailers);
  }
}

const noBytes = new Uint8Array(0);
