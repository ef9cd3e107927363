// The server side of one streaming call over HTTP/2.

import { Status, StatusError } from "../../../base/status.ts";
import type { HeaderList, Http2Stream, StreamReceiver } from "../../../rpc/http2/types.ts";
import { cancelledError, deadlineError } from "../calls/call-error.ts";
import type { RunningCall } from "../calls/running-calls.ts";
import { serveStream } from "../calls/serve-call.ts";
import { StreamSocket } from "../calls/stream-socket.ts";
import type { CallFailure, CallHandler, CallHead } from "../transport.ts";
import { streamContentType } from "./http-head.ts";
import type { MessageLimits } from "./http-limits.ts";
import { encodeEnd, HttpMessages } from "./http-messages.ts";

export class HttpStreamCall implements StreamReceiver {
  readonly #stream: Http2Stream;
  readonly #socket: StreamSocket;
  readonly #messages: HttpMessages;
  readonly #running: RunningCall;
  #isOver = false;

  constructor(
    stream: Http2Stream,
    limits: MessageLimits,
    start: (onDeadline: () => void) => RunningCall,
  ) {
    this.#stream = stream;
    this.#running = start(() => this.#end(deadlineError()));
    this.#socket = new StreamSocket(
      () => this.#abandon(cancelledError()),
      () => undefined,
    );
    this.#messages = new HttpMessages(stream, this.#socket, limits, {
      onEnd: () => this.#abandon(malformed()),
      onInputEnd: () => this.#socket.onHalfClose(),
      onFailure: (error) => this.#abandon(error),
    });
  }

  begin(handler: CallHandler, head: CallHead): void {
    const type = streamContentType(head.contentType);
    this.#stream.sendHeaders([":status", "200", "content-type", type], false);
    this.#socket.attach({
      write: (body) => this.#messages.write(body),
      // The stream ends only when its handler returns, because the handler may still fail.
      end: () => undefined,
      pause: () => this.#messages.pause(),
      resume: () => this.#messages.resume(),
    });
    void serveStream(handler, head, this.#socket, this.#running, (failure) => this.#end(failure));
  }

  onData(source: Buffer, start: number, end: number, endStream: boolean): void {
    if (this.#isOver) this.#stream.consume(end - start);
    else this.#messages.push(source, start, end, endStream);
  }

  onTrailers(_headers?: HeaderList): void {
    this.#messages.push(Buffer.alloc(0), 0, 0, true);
  }

  onReset(_errorCode: number, reason: string): void {
    this.#isOver = true;
    this.#messages.release();
    const error = new StatusError(Status.CANCELLED, `the caller is gone: ${reason}`);
    this.#running.abort(error);
    this.#socket.finish(error);
  }

  onWritable(): void {
    this.#socket.onDrain();
  }

  #abandon(error: StatusError): void {
    this.#running.abort(error);
    this.#end(error);
  }

  #end(failure: CallFailure | undefined): void {
    if (this.#isOver) return;
    this.#isOver = true;
    const end = encodeEnd(failure);
    this.#stream.sendData(end, 0, end.length, true);
    this.#messages.release();
    this.#socket.finish(failure && new StatusError(failure.code, failure.message));
  }
}

function malformed(): StatusError {
  return new StatusError(
    Status.INVALID_ARGUMENT,
    "only the server may send an end-of-stream message",
  );
}
