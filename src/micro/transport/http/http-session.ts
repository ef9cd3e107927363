// The client side of the HTTP transport: one HTTP/2 connection for any number of calls. Unlike
// HTTP/1.1, HTTP/2 can report that the server did not start a request.

import { Status, StatusError } from "../../../base/status.ts";
import type { Connection } from "../../../io/net/network.ts";
import { Keepalive } from "../../../rpc/grpc/keepalive.ts";
import { codeOfReset } from "../../../rpc/grpc/status-text.ts";
import { ClientSession } from "../../../rpc/http2/client-session.ts";
import { RequestBody } from "../../../rpc/http2/request-body.ts";
import {
  type ClientHandler,
  type ClientHttp2Session,
  ErrorCode,
  type HeaderList,
  type Http2Stream,
  type StreamReceiver,
} from "../../../rpc/http2/types.ts";
import { notExecutedError, tooLongError } from "../calls/call-error.ts";
import { type OutgoingCall, StreamCall, UnaryCall } from "../calls/outgoing-call.ts";
import type { Session, SessionSettings } from "../calls/shared-connection.ts";
import { HeaderCache } from "./header-cache.ts";
import { errorOfReply, isGoMicroRefusal, unregisteredGoMicro } from "./http-errors.ts";
import { applicationHeaders, requestHeaders } from "./http-head.ts";
import { http2Options, type MessageLimits, messageLimits } from "./http-limits.ts";
import { HttpMessages } from "./http-messages.ts";
import { LargeRequestQueue, largeRequestBytes } from "./large-request-queue.ts";

const keepalive = { timeMs: 15_000, timeoutMs: 15_000, permitWithoutStream: false };

export class HttpSession implements Session {
  readonly whenClosed: Promise<void>;
  readonly limits: MessageLimits;
  isClosing = false;
  readonly #session: ClientHttp2Session;
  readonly #target: { readonly authority: string; readonly secure: boolean };
  readonly #requestHeaders = new HeaderCache();
  readonly #largeRequests = new LargeRequestQueue((call) => this.#send(call));

  /**
   * Takes over the connection immediately, and resolves when the server's SETTINGS frame arrives.
   */
  static start(connection: Connection, settings: SessionSettings): Promise<HttpSession> {
    return new Promise((resolve, reject) => {
      const events: ClientHandler = {
        onReady: (session) => resolve(new HttpSession(session, settings)),
        onClose: (_session, error) =>
          reject(error ?? new Error("the server closed the connection")),
      };
      new ClientSession(connection, events, http2Options);
    });
  }

  private constructor(
    session: ClientHttp2Session,
    { address, maxMessageBytes, clock }: SessionSettings,
  ) {
    this.#session = session;
    this.#target = { authority: address, secure: session.secure };
    this.limits = messageLimits(maxMessageBytes);
    new Keepalive(session, keepalive, clock);
    this.whenClosed = session.whenClosed;
  }

  get isUsable(): boolean {
    return !this.isClosing && !this.#session.draining && !this.#session.closed;
  }

  begin(call: OutgoingCall): void {
    const isLarge = call instanceof UnaryCall && call.body.length > largeRequestBytes;
    if (isLarge) this.#largeRequests.add(call);
    else this.#send(call);
  }

  #send(call: OutgoingCall): void {
    const isStream = call instanceof StreamCall;
    const list = requestHeaders(call.head, call.timeLeftMs, isStream, this.#target);
    const headers = this.#requestHeaders.of(call.head.endpoint, list);
    const exchange = isStream ? new StreamExchange(this, call) : new Exchange(this, call);
    const stream = this.#session.request(headers, false, exchange);
    exchange.begin(stream);
    call.onAborted = () => {
      exchange.release();
      stream.reset(ErrorCode.CANCEL);
    };
    if (call instanceof UnaryCall) stream.sendData(call.body, 0, call.body.length, true);
  }

  async close(graceMs: number): Promise<void> {
    this.isClosing = true;
    await this.#session.shutdown(graceMs);
  }
}

/** One request and its response. It is also the base class for streams. */
class Exchange implements StreamReceiver {
  protected readonly session: HttpSession;
  protected stream: Http2Stream | undefined;
  protected status = 0;
  readonly #call: OutgoingCall;
  #chunks: RequestBody | undefined;
  /** The body of a response that arrived in a single chunk. */
  #whole: Buffer | undefined;
  #headers: HeaderList = [];

  constructor(session: HttpSession, call: OutgoingCall) {
    this.session = session;
    this.#call = call;
  }

  begin(stream: Http2Stream): void {
    this.stream = stream;
  }

  release(): void {
    this.#chunks?.release();
  }

  onHeaders(headers: HeaderList, endStream: boolean): void {
    const status = Number(headers[1]);
    if (status < 200) return;
    this.status = status;
    this.#headers = headers;
    if (endStream) this.onEnd();
  }

  onData(source: Buffer, start: number, end: number, endStream: boolean): void {
    if (this.#call.hasEnded) return;
    const { maxMessageBytes, budget } = this.session.limits;
    if (endStream && this.#chunks === undefined && end - start <= maxMessageBytes) {
      this.#whole = source.subarray(start, end);
    } else {
      this.#chunks ??= new RequestBody(maxMessageBytes, budget);
      const refusal = this.#chunks.add(source, start, end);
      if (refusal === 413) return this.#call.abort(tooLongError(maxMessageBytes));
      if (refusal !== undefined) {
        const text = "too many large replies are in flight: make fewer concurrent calls";
        return this.#call.abort(new StatusError(Status.RESOURCE_EXHAUSTED, text));
      }
    }
    this.stream?.consume(end - start);
    if (endStream) this.onEnd();
  }

  onTrailers(): void {
    this.onEnd();
  }

  onReset(errorCode: number, reason: string): void {
    this.release();
    this.#call.fail(this.#errorOfReset(errorCode, reason));
  }

  onWritable(): void {}

  protected onEnd(): void {
    const call = this.#call;
    const body = this.#whole ?? this.#chunks?.bytes ?? Buffer.alloc(0);
    if (this.status !== 200) call.fail(errorOfReply(this.status, body));
    else if (isGoMicroRefusal(call.head.endpoint, this.#headers, body))
      call.fail(unregisteredGoMicro());
    else if (call instanceof UnaryCall) {
      call.reply({ headers: applicationHeaders(this.#headers), body });
    }
    this.leave();
  }

  /** Cleans up after the response, and discards any part of the request that is still unsent. */
  protected leave(): void {
    this.release();
    if (this.stream?.writeEnded === false || (this.stream?.bufferedBytes ?? 0) > 0) {
      this.stream?.reset(ErrorCode.NO_ERROR);
    }
  }

  #errorOfReset(errorCode: number, reason: string): StatusError {
    if (errorCode === ErrorCode.REFUSED_STREAM) return notExecutedError(reason);
    if (this.session.isClosing) {
      return new StatusError(Status.CANCELLED, "the connection was closed");
    }
    if (this.stream?.session.closed) {
      const text = `the connection was lost during the call: ${reason}`;
      return new StatusError(Status.UNAVAILABLE, text);
    }
    return new StatusError(codeOfReset(errorCode), `the server reset the call: ${reason}`);
  }
}

class StreamExchange extends Exchange {
  readonly #call: StreamCall;
  #messages: HttpMessages | undefined;

  constructor(session: HttpSession, call: StreamCall) {
    super(session, call);
    this.#call = call;
  }

  override begin(stream: Http2Stream): void {
    super.begin(stream);
    const call = this.#call;
    const early = "the reply stream ended without a status";
    this.#messages = new HttpMessages(stream, call.socket, this.session.limits, {
      onEnd: (error) => {
        if (error === undefined) call.finish();
        else call.fail(error);
        this.leave();
      },
      onInputEnd: () => call.fail(new StatusError(Status.INTERNAL, early)),
      onFailure: (error) => call.abort(error),
    });
    call.socket.attach(this.#messages);
  }

  override release(): void {
    super.release();
    this.#messages?.release();
  }

  override onData(source: Buffer, start: number, end: number, endStream: boolean): void {
    if (this.status === 200) this.#messages?.push(source, start, end, endStream);
    else super.onData(source, start, end, endStream);
  }

  override onWritable(): void {
    this.#call.socket.onDrain();
  }

  protected override onEnd(): void {
    if (this.status === 200) this.#messages?.push(Buffer.alloc(0), 0, 0, true);
    else super.onEnd();
  }
}
