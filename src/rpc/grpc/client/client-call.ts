// One call on the client. It lives through waiting for a connection, a stream, and perhaps a second
// stream when a server refused the first unseen; it ends once. Everything that was written is kept
// for such a repeat until the server answers, but only up to a bound.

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
import { compressedFrame, expandMessage, parseEncoding } from "../compression.ts";
import type { DeadlineWheel } from "../deadline-wheel.ts";
import { frameHeaderBytes, MessageReader, tooLongToSendText } from "../message-reader.ts";
import { Metadata } from "../metadata.ts";
import { peerOf } from "../peer.ts";
import { UnsentTrailers } from "../rpc-error.ts";
import type {
  CallOptions,
  ClientCallHandle,
  ClientCallListener,
  MethodInfo,
  Peer,
  WriteOptions,
} from "../types.ts";
import {
  CallWatch,
  cancelledText,
  closingText,
  expiredText,
  type WatchedCall,
} from "./call-watch.ts";
import {
  type Outcome,
  outcomeOfHeaders,
  outcomeOfReset,
  outcomeOfTrailers,
  ownOutcome,
} from "./outcome.ts";
import type { Subchannel } from "./subchannel.ts";

/** What a call needs of its channel. */
export interface CallOwner {
  readonly deadlines: DeadlineWheel;
  readonly budget: ByteBudget;
  readonly streamHighWaterBytes: number;
  nowMs(): number;
  /** The request headers of this call as they are now. */
  headersFor(call: ClientCall, session: ClientHttp2Session): HeaderList | PreparedHeaders;
  /** Finds a session for the call: calls `begin` or `finish`, now or later. */
  place(call: ClientCall): void;
  /** What keeps a call without a session from having one. */
  obstacleOf(call: ClientCall): string;
  /** The channel has been closed, and the time that calls had is over. */
  isCutOff(): boolean;
  /** Once: the call needs no session any more. Its listener may still have messages to take. */
  onFinished(call: ClientCall, code: StatusCode): void;
}

interface Output {
  readonly frame: Uint8Array;
  readonly start: number;
  readonly end: number;
  /** The frame already begins with the five bytes of the prefix. */
  readonly prefixed: boolean;
}

/** What is kept for repeating a refused call, beyond one message, and how many refusals in a row end it. */
const maxKeptBytes = 262_144;
const maxRefusals = 4;
/** Most servers take less, and some end the connection over it without having named a limit. */
const largeHeaderBytes = 16_384;

export class ClientCall implements ClientCallHandle, StreamReceiver, WatchedCall {
  readonly method: MethodInfo;
  readonly options: CallOptions;
  readonly deadlineMs: number;
  /** What the call's credentials gave, once they were asked. */
  authorization: Metadata | undefined;
  /** Who counts it: set by the channel with each session that it is given. */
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
  /** Written and not known to have been seen by the server; undefined once a repeat is out of the question. */
  #kept: Output[] | undefined = [];
  #keptBytes = 0;
  #attempts = 0;
  #halfClosed = false;
  #paused = false;
  #reading = false;
  #drainOwed = false;
  #responseHeaders: HeaderList | undefined;
  /** The status that came, while messages before it are still to be delivered. */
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

  /** Starts deadline and cancellation, and looks for a session. */
  start(nowMs: number): void {
    const { signal } = this.options;
    if (signal?.aborted) return this.finishLater(Status.CANCELLED, cancelledText);
    if (this.deadlineMs <= nowMs) return this.finishLater(Status.DEADLINE_EXCEEDED, expiredText);
    if (signal !== undefined || this.deadlineMs !== Number.POSITIVE_INFINITY) {
      this.#watch = new CallWatch(this, this.deadlineMs, signal, this.#owner.deadlines);
    }
    this.#owner.place(this);
  }

  get peer(): Peer | undefined {
    return this.#session && peerOf(this.#session);
  }

  get obstacle(): string {
    if (this.#isReleased) return "";
    if (this.#stream === undefined) return this.#owner.obstacleOf(this);
    if (this.#stream.id !== 0) return "";
    return `the server takes ${this.#session?.streamsMax} calls at once, and this one was still waiting`;
  }

  get ended(): boolean {
    return this.#ended;
  }

  /** How often it was sent. */
  get attempts(): number {
    return this.#attempts;
  }

  /** The channel found a session. */
  begin(session: ClientHttp2Session): void {
    if (this.#ended) return;
    const headers = this.#owner.headersFor(this, session);
    this.#headerBytes = Array.isArray(headers) ? headerListBytes(headers) : 0;
    if (this.#headerBytes > session.peerHeaderListBytesMax) {
      const sizes = `${this.#headerBytes} vs. ${session.peerHeaderListBytesMax}`;
      const text = `trying to send metadata larger than the server takes (${sizes})`;
      this.finishLater(Status.RESOURCE_EXHAUSTED, text);
      return;
    }
    // A server that renews its connections works: with many calls under way, some are passed on many times.
    if (this.#session?.farewell?.isRenewal) this.#refusals = 0;
    this.#session = session;
    this.#attempts++;
    const kept = this.#kept as Output[];
    const endsAtOnce = this.#halfClosed && kept.length === 0;
    const stream = session.request(headers, endsAtOnce, this);
    this.#stream = stream;
    for (let i = 0; i < kept.length; i++) {
      this.#send(kept[i] as Output, this.#halfClosed && i === kept.length - 1);
    }
    this.#checkKept();
    if (this.#drainOwed && stream.bufferedBytes <= this.#owner.streamHighWaterBytes) {
      queueMicrotask(() => this.onWritable());
    }
  }

  write(source: Uint8Array, start: number, end: number, options?: WriteOptions): boolean {
    if (this.#isReleased && !this.#ended) {
      // Dropped, at a pace that leaves the listener a turn to read the answer.
      if (!this.#drainOwed) setImmediate(() => this.onWritable());
      this.#drainOwed = true;
      return false;
    }
    if (!this.#put(source, start, end, options?.compress ?? true, false)) return true;
    const waitingBytes = this.#stream?.bufferedBytes ?? this.#keptBytes;
    if (waitingBytes <= this.#owner.streamHighWaterBytes) return true;
    this.#drainOwed = true;
    return false;
  }

  writeLast(source: Uint8Array, start: number, end: number): void {
    this.#put(source, start, end, true, true);
  }

  halfClose(): void {
    if (this.#ended || this.#halfClosed) return;
    this.#halfClosed = true;
    this.#stream?.sendData(noBytes, 0, 0, true);
  }

  cancel(reason = cancelledText): void {
    this.abort(Status.CANCELLED, reason);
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
    this.#kept = undefined;
    const outcome = outcomeOfHeaders(headers, endStream);
    if (outcome === undefined) {
      this.#responseHeaders = headers;
      this.#listener.onHeaders(Metadata.fromHeaders(headers));
      return;
    }
    if (!endStream) this.#resetStream(ErrorCode.CANCEL);
    this.#onOutcome(outcome);
  }

  onData(source: Buffer, start: number, end: number, endStream: boolean): void {
    if (this.#ended) return;
    this.#reader.push(source, start, end);
    if (!endStream) return this.#read();
    this.#onOutcome(
      ownOutcome(Status.INTERNAL, "server closed the stream without sending trailers"),
    );
  }

  onTrailers(headers: HeaderList): void {
    if (!this.#ended) this.#onOutcome(outcomeOfTrailers(headers));
  }

  onReset(errorCode: number, reason: string): void {
    if (this.#isReleased) return;
    const wasSent = this.#stream?.id !== 0;
    this.#stream = undefined;
    const { closed, farewell } = this.#session as ClientHttp2Session;
    const isUnanswered = wasSent && this.#responseHeaders === undefined;
    if (farewell?.errorCode && isUnanswered && this.#headerBytes > largeHeaderBytes) {
      // Made again, it would end the next connection too.
      const text = `${reason} after ${this.#headerBytes} bytes of metadata: send less`;
      return this.#onOutcome(ownOutcome(Status.RESOURCE_EXHAUSTED, text));
    }
    if (errorCode === ErrorCode.REFUSED_STREAM && this.#repeat()) return;
    if (this.#owner.isCutOff()) return this.#onOutcome(ownOutcome(Status.CANCELLED, closingText));
    const outcome = outcomeOfReset(errorCode, reason, closed);
    // The server's clock may ring before our timer does.
    const isLate = outcome.code === Status.CANCELLED && this.#owner.nowMs() >= this.deadlineMs;
    this.#onOutcome(isLate ? ownOutcome(Status.DEADLINE_EXCEEDED, expiredText) : outcome);
  }

  onWritable(): void {
    if (!this.#drainOwed || this.#ended) return;
    this.#drainOwed = false;
    this.#listener.onDrain();
  }

  /** Ends the call from the channel's side, without a stream. */
  finish(code: StatusCode, message: string): void {
    this.#finish(code, message, new UnsentTrailers());
  }

  /** The same, but not at once: the caller may not hold the call yet. */
  finishLater(code: StatusCode, message: string): void {
    queueMicrotask(() => this.finish(code, message));
  }

  abort(code: StatusCode, message: string): void {
    if (this.#attempts === 0) return this.finish(code, message);
    this.#resetStream(ErrorCode.CANCEL);
    this.#finish(code, message, new Metadata());
  }

  /** Sends a message or keeps it, or both. False when it is dropped. */
  #put(
    source: Uint8Array,
    start: number,
    end: number,
    compress: boolean,
    isLast: boolean,
  ): boolean {
    if (this.#isReleased || this.#halfClosed) return false;
    if (end - start > this.#maxSendBytes) {
      const text = tooLongToSendText(end - start, this.#maxSendBytes);
      this.#resetStream(ErrorCode.CANCEL);
      // The writer is not ready to hear of it.
      queueMicrotask(() => this.abort(Status.RESOURCE_EXHAUSTED, text));
      return false;
    }
    this.#halfClosed = isLast;
    const output = this.#frame(source, start, end, compress);
    if (this.#kept !== undefined) {
      // A push makes room for seventeen, and most calls have one.
      if (this.#kept.length === 0) this.#kept = [output];
      else this.#kept.push(output);
      this.#keptBytes += frameHeaderBytes + output.end - output.start;
    }
    if (this.#stream === undefined) return true;
    this.#send(output, isLast);
    this.#checkKept();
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
    if (output.prefixed) stream.sendData(output.frame, output.start, output.end, endStream);
    else stream.sendMessage(output.frame, output.start, output.end, endStream);
  }

  #checkKept(): void {
    if (this.#keptBytes > maxKeptBytes && this.#kept?.length !== 1) this.#kept = undefined;
  }

  /** Begins again on another session, when nothing has been lost. */
  #repeat(): boolean {
    if (this.#kept === undefined) return false;
    if (!this.#session?.farewell?.isRenewal && ++this.#refusals >= maxRefusals) return false;
    this.#owner.place(this);
    return true;
  }

  /** Delivers messages, and the outcome behind them. Not entered twice. */
  #read(): void {
    if (this.#reading) return;
    this.#reading = true;
    const reader = this.#reader;
    while (!this.#ended && !this.#paused && reader.next()) this.#onMessage(reader);
    this.#reading = false;
    if (this.#ended) return;
    if (reader.failure !== undefined) {
      this.abort(reader.failure.code, reader.failure.message);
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
      return this.abort(Status.INTERNAL, text);
    }
    const { message, start, end } = reader;
    const expanded = expandMessage(encoding, message, start, end, this.#maxReceiveBytes);
    if (Buffer.isBuffer(expanded)) this.#listener.onMessage(expanded, 0, expanded.length, true);
    else this.abort(expanded.code, expanded.message);
  }

  #onOutcome(outcome: Outcome): void {
    this.#outcome = outcome;
    this.#read();
    if (this.#ended) return;
    // The listener has paused, and may mean to read only when it has written all; or never.
    this.#release(outcome.code);
    this.onWritable();
  }

  #resetStream(errorCode: number): void {
    const stream = this.#stream;
    this.#stream = undefined;
    stream?.reset(errorCode);
  }

  /** Lets go of stream and channel. */
  #release(code: StatusCode): void {
    if (this.#isReleased) return;
    this.#isReleased = true;
    this.#kept = undefined;
    // The server has ended; what we still had to say is of no use to it.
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
