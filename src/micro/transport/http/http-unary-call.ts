// The server side of one unary call over HTTP/2. A request that arrives in a single chunk is not
// copied.

import { RequestBody } from "../../../rpc/http2/request-body.ts";
import { ErrorCode, type Http2Stream, type StreamReceiver } from "../../../rpc/http2/types.ts";
import { cancelledError, deadlineError, tooLongError } from "../calls/call-error.ts";
import { maxRunning, type RunningCall, type RunningCalls } from "../calls/running-calls.ts";
import { serveUnary } from "../calls/serve-call.ts";
import type { CallFailure, CallHandler, CallHead, Reply } from "../transport.ts";
import type { HeaderCache } from "./header-cache.ts";
import { failureBody, httpStatusOf } from "./http-errors.ts";
import type { MessageLimits } from "./http-limits.ts";

/** The state shared by all calls of one listener. */
export interface ListenerState {
  readonly handler: CallHandler;
  readonly running: RunningCalls;
  readonly limits: MessageLimits;
  readonly replyHeaders: HeaderCache;
}

const noBytes = Buffer.alloc(0);

export class HttpUnaryCall implements StreamReceiver {
  readonly #stream: Http2Stream;
  readonly #head: CallHead;
  readonly #serving: ListenerState;
  #chunks: RequestBody | undefined;
  #running: RunningCall | undefined;

  constructor(stream: Http2Stream, head: CallHead, serving: ListenerState) {
    this.#stream = stream;
    this.#head = head;
    this.#serving = serving;
  }

  onData(source: Buffer, start: number, end: number, endStream: boolean): void {
    const stream = this.#stream;
    stream.consume(end - start);
    if (stream.writeEnded) return;
    const { maxMessageBytes, budget } = this.#serving.limits;
    if (endStream && this.#chunks === undefined && end - start <= maxMessageBytes) {
      return this.#begin(source.subarray(start, end));
    }
    this.#chunks ??= new RequestBody(maxMessageBytes, budget);
    const refusal = this.#chunks.add(source, start, end);
    if (refusal === 413) sendFailure(stream, refusal, tooLongError(maxMessageBytes));
    else if (refusal !== undefined) this.#refuse();
    else if (endStream) this.#begin(this.#chunks.bytes);
  }

  onTrailers(): void {
    this.onData(noBytes, 0, 0, true);
  }

  onReset(): void {
    if (this.#running === undefined) this.#chunks?.release();
    else this.#running.abort(cancelledError());
  }

  onWritable(): void {}

  reply({ headers, body }: Reply): void {
    this.#chunks?.release();
    if (this.#stream.writeEnded) return;
    const { endpoint, contentType } = this.#head;
    const list = [":status", "200", "content-type", contentType];
    for (const name in headers) list.push(name, headers[name] as string);
    this.#stream.sendHeaders(this.#serving.replyHeaders.of(endpoint, list), false);
    this.#stream.sendData(body, 0, body.length, true);
  }

  fail(failure: CallFailure): void {
    this.#chunks?.release();
    sendFailure(this.#stream, httpStatusOf(failure.code), failure);
  }

  #begin(body: Buffer): void {
    // Other calls may have filled the server while this body was arriving.
    if (isFull(this.#serving)) return this.#refuse();
    const { handler, running } = this.#serving;
    const peer = this.#stream.session.remoteAddress;
    this.#running = running.begin(peer, this.#head.timeoutMs, () => this.fail(deadlineError()));
    void serveUnary(handler, this.#head, body, this.#running, this);
  }

  /** Refuses the stream, which tells the client that the call was not executed. */
  #refuse(): void {
    this.#chunks?.release();
    this.#stream.reset(ErrorCode.REFUSED_STREAM);
  }
}

export function isFull({ running, handler }: ListenerState): boolean {
  return running.count >= maxRunning || handler.isFull === true;
}

/** Sends an error response, unless the stream has already been answered. */
export function sendFailure(stream: Http2Stream, httpStatus: number, failure: CallFailure): void {
  if (stream.writeEnded) return;
  const body = failureBody(failure);
  stream.sendHeaders([":status", String(httpStatus), "content-type", "application/json"], false);
  stream.sendData(body, 0, body.length, true);
}
