// Calls a registered gRPC method from within the process. The call passes through the same
// interceptors, deadlines, limits and counters as a network call. `LocalCall` implements the HTTP/2
// stream interface and delivers the server's output synchronously to a listener.

import type { PeerCertificate } from "node:tls";
import { asBuffer, copyRange } from "../../../base/bytes.ts";
import { ByteBudget } from "../../../base/limits/byte-budget.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import type { LocalCallListener, LocalStream } from "../../../rpc/grpc/local-connection.ts";
import {
  frameHeaderBytes,
  MessageReader,
  writeFrameHeader,
} from "../../../rpc/grpc/message-reader.ts";
import { causeTrailer } from "../../../rpc/grpc/rpc-error.ts";
import type { GrpcServer } from "../../../rpc/grpc/server/server.ts";
import { decodeStatusMessage, parseStatusCode } from "../../../rpc/grpc/status-text.ts";
import { ignoringReceiver } from "../../../rpc/http2/stream.ts";
import {
  ErrorCode,
  type HeaderList,
  type Http2Session,
  type Http2Stream,
  type PreparedHeaders,
  type StreamReceiver,
} from "../../../rpc/http2/types.ts";
import { receiptTrailer } from "../../../wire/write-numbers.ts";

export interface LocalCallOptions {
  /** The method's path, "/package.Service/Method". */
  readonly path: string;
  /** Alternating lower-case names and values. A `grpc-timeout` entry sets the deadline. */
  readonly metadata: HeaderList;
  /** The caller. All calls of one session count as one connection. */
  readonly session: LocalSession;
}

/** The options of a caller that builds the whole list of request headers itself. */
type RawCallOptions = Pick<LocalCallOptions, "session"> & { readonly headers: HeaderList };

/** A stand-in for an HTTP/2 session, which presents an in-process caller to the services. */
export class LocalSession implements Http2Session {
  readonly isServer = true;
  readonly remoteAddress: string;
  readonly localAddress = "local:";
  readonly secure: boolean;
  context: unknown = undefined;
  origins: unknown = undefined;
  readonly activeStreams = 0;
  readonly streamsStarted = 0;
  readonly streamsSucceeded = 0;
  lastStreamMs = 0;
  messagesSent = 0;
  messagesReceived = 0;
  readonly bufferedBytes = 0;
  readonly keepsOutput: boolean;
  readonly lastReceivedMs = 0;
  readonly framesSent = 0;
  closed = false;
  readonly peerHeaderListBytesMax = Number.POSITIVE_INFINITY;
  readonly draining = false;
  readonly whenClosed: Promise<void> = new Promise(() => {});

  readonly #certificate: PeerCertificate | undefined;
  readonly #replies: { readonly isFull: boolean } | undefined;

  /** `replies` tracks unread responses. New calls are refused while it is full. */
  constructor(
    remoteAddress: string,
    secure: boolean,
    certificate?: PeerCertificate,
    replies?: { readonly isFull: boolean; readonly arePaced?: boolean },
  ) {
    this.remoteAddress = remoteAddress;
    this.secure = secure;
    this.#certificate = certificate;
    this.#replies = replies;
    this.keepsOutput = replies?.arePaced !== true;
  }

  get overLimit(): boolean {
    return this.#replies?.isFull ?? false;
  }

  /**
   * Returns undefined for gateway calls. As in etcd, a certificate does not identify a user of the
   * gateway.
   */
  peerCertificate(): PeerCertificate | undefined {
    return this.#certificate;
  }

  ping(): Promise<number> {
    return Promise.resolve(0);
  }

  shutdown(): Promise<void> {
    return Promise.resolve();
  }

  goAway(): void {}

  destroy(): void {}
}

/** Responses come from this member's own services, so their size is effectively unlimited. */
const maxReplyBytes = 0x7fffffff;

export class LocalCall implements Http2Stream, LocalStream {
  readonly id = 1;
  readonly session: LocalSession;
  receiver: StreamReceiver;
  context: unknown = undefined;
  /** Called once when the call ends for any reason, after the listener's `onEnd`. */
  whenEnded: (() => void) | undefined = undefined;
  /** Called when the service has read every request that was written. */
  whenConsumed: (() => void) | undefined = undefined;
  readonly #listener: LocalCallListener;
  /**
   * Reassembles messages from output that the service framed itself. It is created on first use.
   */
  #reader: MessageReader | undefined;
  #inputEnded = false;
  #ended = false;
  #bufferedBytes = 0;
  #unconsumedBytes = 0;

  /**
   * Starts the call. If the path is unknown or the call is refused, it ends before the constructor
   * returns.
   */
  constructor(
    server: Pick<GrpcServer, "onStream">,
    options: LocalCallOptions | RawCallOptions,
    listener: LocalCallListener,
  ) {
    this.session = options.session;
    this.#listener = listener;
    this.receiver = ignoringReceiver;
    const headers = "headers" in options ? options.headers : headersOf(options);
    this.receiver = server.onStream(this, headers, false);
  }

  get writeEnded(): boolean {
    return this.#ended;
  }

  /** Bytes that the listener has received but not yet passed on. */
  get bufferedBytes(): number {
    return this.#bufferedBytes;
  }

  /**
   * The listener sets this to apply backpressure. Setting it back to 0 lets the service resume
   * writing.
   */
  set bufferedBytes(bytes: number) {
    const before = this.#bufferedBytes;
    this.#bufferedBytes = bytes;
    if (bytes === 0 && before > 0 && !this.#ended) this.receiver.onWritable();
  }

  get ended(): boolean {
    return this.#ended;
  }

  /** True while the service has paused the call with requests unread. A caller should then wait. */
  get isPaused(): boolean {
    return this.#unconsumedBytes > 0 && !this.#inputEnded && !this.#ended;
  }

  /** Sends one request message. If `last` is true, also half-closes the call. */
  write(message: Uint8Array, last: boolean): void {
    if (this.#inputEnded || this.#ended) return;
    this.#inputEnded = last;
    const frame = Buffer.allocUnsafe(frameHeaderBytes + message.length);
    writeFrameHeader(frame, false, message.length);
    copyRange(message, 0, message.length, frame, frameHeaderBytes);
    this.#unconsumedBytes += frame.length;
    this.receiver.onData(frame, 0, frame.length, last);
  }

  halfClose(): void {
    if (this.#inputEnded || this.#ended) return;
    this.#inputEnded = true;
    this.receiver.onData(noBytes, 0, 0, true);
  }

  /** Cancels the call. The listener receives no further callbacks. */
  cancel(reason: string): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#reader?.release();
    this.receiver.onReset(ErrorCode.CANCEL, reason);
    this.whenEnded?.();
  }

  sendHeaders(headers: HeaderList | PreparedHeaders, endStream: boolean): void {
    if (this.#ended) return;
    const list = listOf(headers);
    if (endStream) this.#end(list);
    else this.#listener.onHeaders?.(list);
  }

  sendData(source: Uint8Array, start: number, end: number): void {
    if (this.#ended) return;
    if (this.#listener.onFrames) return this.#listener.onFrames(source, start, end);
    this.#reader ??= new MessageReader(maxReplyBytes, new ByteBudget(maxReplyBytes));
    const reader = this.#reader;
    reader.push(asBuffer(source), start, end);
    while (!this.#ended && reader.next()) {
      this.#listener.onMessage(reader.message, reader.start, reader.end);
    }
  }

  sendMessage(source: Uint8Array, start: number, end: number): void {
    if (!this.#ended) this.#listener.onMessage(asBuffer(source), start, end);
  }

  sendUnary(
    headers: PreparedHeaders,
    source: Uint8Array,
    start: number,
    end: number,
    trailers: PreparedHeaders,
  ): void {
    this.sendHeaders(headers, false);
    this.sendMessage(source, start, end);
    this.sendTrailers(trailers);
  }

  sendTrailers(headers: HeaderList | PreparedHeaders): void {
    if (!this.#ended) this.#end(listOf(headers));
  }

  reset(): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#listener.onEnd(Status.INTERNAL, "the call was reset");
    this.whenEnded?.();
  }

  consume(bytes: number): void {
    this.#unconsumedBytes -= bytes;
    if (this.#unconsumedBytes === 0) this.whenConsumed?.();
  }

  #end(trailers: HeaderList): void {
    this.#ended = true;
    this.#reader?.release();
    let code: StatusCode = Status.UNKNOWN;
    let message = "";
    let cause: string | undefined;
    let receipt: string | undefined;
    for (let i = 0; i + 1 < trailers.length; i += 2) {
      const value = trailers[i + 1] as string;
      if (trailers[i] === "grpc-status") code = value === "0" ? Status.OK : parseStatusCode(value);
      else if (trailers[i] === "grpc-message") message = decodeStatusMessage(value);
      else if (trailers[i] === causeTrailer) cause = value;
      else if (trailers[i] === receiptTrailer) receipt = value;
    }
    this.#listener.onEnd(code, message, cause, receipt);
    this.whenEnded?.();
  }
}

const noBytes = Buffer.alloc(0);

function headersOf({ path, metadata }: LocalCallOptions): HeaderList {
  return [":method", "POST", ":path", path, "content-type", "application/grpc", ...metadata];
}

function listOf(headers: HeaderList | PreparedHeaders): HeaderList {
  return "list" in headers ? headers.list : headers;
}
