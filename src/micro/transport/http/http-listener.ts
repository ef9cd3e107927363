// The server side of the HTTP transport, for HTTP/1.1 and HTTP/2. Streams are full duplex over
// HTTP/2. Over HTTP/1.1, the handler starts once the whole request has arrived.

import {
  type Connection,
  type Network,
  type NetworkListener,
  systemNetwork,
} from "../../../io/net/network.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { findHeader } from "../../../rpc/http2/header-rules.ts";
import type { HttpReply, HttpRequest } from "../../../rpc/http2/http-handler.ts";
import {
  type ListenOptions as Http2ListenOptions,
  type Listener,
  listen,
} from "../../../rpc/http2/listener.ts";
import { ignoringReceiver } from "../../../rpc/http2/stream.ts";
import {
  ErrorCode,
  type HeaderList,
  type Http2Stream,
  type StreamReceiver,
} from "../../../rpc/http2/types.ts";
import { networkListenOptionsOf } from "../calls/address.ts";
import { cancelledError, deadlineError, unknownEndpoint, wrongKind } from "../calls/call-error.ts";
import { defaultMaxMessageBytes } from "../calls/call-head.ts";
import { RunningCalls } from "../calls/running-calls.ts";
import { serveStream, serveUnary } from "../calls/serve-call.ts";
import { StreamSocket } from "../calls/stream-socket.ts";
import type {
  CallFailure,
  CallHandler,
  CallHead,
  ListenOptions,
  TransportListener,
} from "../transport.ts";
import { HeaderCache } from "./header-cache.ts";
import { failureBody, httpStatusOf } from "./http-errors.ts";
import { type HttpCall, type HttpRefusal, readRequest, streamContentType } from "./http-head.ts";
import { http2Options, messageLimits } from "./http-limits.ts";
import { createMessageReader, encodeEnd, encodeMessage, readFailure } from "./http-messages.ts";
import { HttpStreamCall } from "./http-stream-call.ts";
import { HttpUnaryCall, isFull, type ListenerState, sendFailure } from "./http-unary-call.ts";

const jsonType = { "content-type": "application/json" };

export class HttpListener implements TransportListener {
  address = "";
  readonly serving: ListenerState;
  #listener: Listener | undefined;
  /**
   * Caches the last parsed request. A session returns the same list object for identical header
   * bytes.
   */
  #last: { readonly headers: HeaderList; readonly call: HttpCall | HttpRefusal } | undefined;

  constructor(handler: CallHandler, options: ListenOptions, clock: Clock) {
    this.serving = {
      handler,
      running: new RunningCalls(clock),
      limits: messageLimits(options.messageBytesMax ?? defaultMaxMessageBytes),
      replyHeaders: new HeaderCache(),
    };
  }

  open(address: string, options: ListenOptions): Promise<void> {
    return this.#open(networkListenOptionsOf(address, options), systemNetwork);
  }

  /** Serves the connections that another listener accepts and passes on. */
  openBehind(
    startAcceptor: (passOn: (connection: Connection) => void) => Promise<NetworkListener>,
  ): Promise<void> {
    return this.#open(
      {},
      { ...systemNetwork, listen: (_options, passOn) => startAcceptor(passOn) },
    );
  }

  async close(graceMs = 0): Promise<void> {
    await Promise.all([this.#listener?.close(graceMs), this.serving.running.idle(graceMs)]);
  }

  async #open(listenOptions: Http2ListenOptions, network: Network): Promise<void> {
    const options: Http2ListenOptions = {
      ...listenOptions,
      http2Options,
      httpBodyBytesMax: this.serving.limits.maxMessageBytes,
      httpHandler: (request, reply) => this.#onRequest(request, reply),
      onPlainStream: (stream, headers, endStream) => this.#onStream(stream, headers, endStream),
    };
    this.#listener = await listen(options, { network });
    this.address = this.#listener.address;
  }

  /** Handles an HTTP/2 POST. If the server is full, refuses the stream before the call starts. */
  #onStream(
    stream: Http2Stream,
    headers: HeaderList,
    endStream: boolean,
  ): StreamReceiver | undefined {
    if (isFull(this.serving)) {
      stream.reset(ErrorCode.REFUSED_STREAM);
      return ignoringReceiver;
    }
    if (this.#last?.headers !== headers) {
      if (findHeader(headers, ":method") !== "POST") return undefined;
      this.#last = {
        headers,
        call: readRequest("POST", findHeader(headers, ":path") ?? "", headers),
      };
    }
    const call = this.#check(this.#last.call);
    if ("httpStatus" in call) {
      // Respond immediately, because the client may wait for a response before it ends its request.
      sendFailure(stream, call.httpStatus, call);
      return { ...ignoringReceiver, onData: (_source, start, end) => stream.consume(end - start) };
    }
    const served = call.isStream
      ? this.#openStream(stream, call.head)
      : new HttpUnaryCall(stream, call.head, this.serving);
    if (endStream) served.onTrailers();
    return served;
  }

  #openStream(stream: Http2Stream, head: CallHead): HttpStreamCall {
    const served = new HttpStreamCall(stream, this.serving.limits, (onDeadline) =>
      this.serving.running.begin(stream.session.remoteAddress, head.timeoutMs, onDeadline),
    );
    served.begin(this.serving.handler, head);
    return served;
  }

  /** Handles HTTP/1.1 requests, and HTTP/2 requests other than POST. */
  async #onRequest(request: HttpRequest, reply: HttpReply): Promise<void> {
    const list: string[] = [];
    for (const name in request.headers) list.push(name, request.headers[name] ?? "");
    const call = this.#check(readRequest(request.method, request.path, list));
    if ("httpStatus" in call) {
      const headers = call.httpStatus === 405 ? { ...jsonType, allow: "POST" } : jsonType;
      reply.send(call.httpStatus, headers, failureBody(call));
    } else if (call.isStream) await this.#serveBufferedStream(call.head, request, reply);
    else await this.#serveUnary(call.head, request, reply);
  }

  #check(call: HttpCall | HttpRefusal): HttpCall | HttpRefusal {
    if ("httpStatus" in call) return call;
    const { service, endpoint } = call.head;
    const kind = this.serving.handler.kindOf(service, endpoint);
    if (kind === undefined) return { httpStatus: 404, ...unknownEndpoint(service, endpoint) };
    if ((kind === "stream") === call.isStream) return call;
    return { httpStatus: 415, ...wrongKind(service, endpoint, kind === "stream") };
  }

  async #serveUnary(head: CallHead, request: HttpRequest, reply: HttpReply): Promise<void> {
    let isOver = false;
    const fail = (failure: CallFailure): void => {
      if (isOver || request.signal.aborted) return;
      isOver = true;
      reply.send(httpStatusOf(failure.code), jsonType, failureBody(failure));
    };
    const running = this.serving.running.begin(request.remoteAddress, head.timeoutMs, () =>
      fail(deadlineError()),
    );
    request.signal.addEventListener("abort", () => running.abort(cancelledError()), { once: true });
    await serveUnary(this.serving.handler, head, request.body, running, {
      reply: ({ headers, body }) => {
        if (isOver || request.signal.aborted) return;
        isOver = true;
        reply.send(200, { "content-type": head.contentType, ...headers }, body);
      },
      fail,
    });
  }

  /** Serves a streaming call whose whole request has already arrived, as it does over HTTP/1.1. */
  async #serveBufferedStream(
    head: CallHead,
    request: HttpRequest,
    reply: HttpReply,
  ): Promise<void> {
    let isOver = false;
    const end = (failure: CallFailure | undefined): void => {
      if (isOver) return;
      isOver = true;
      socket.finish();
      void reply.write(encodeEnd(failure)).then(() => reply.end());
    };
    const running = this.serving.running.begin(request.remoteAddress, head.timeoutMs, () =>
      end(deadlineError()),
    );
    const cancel = (): void => {
      running.abort(cancelledError());
      end(cancelledError());
    };
    const socket = new StreamSocket(cancel, () => undefined);
    request.signal.addEventListener("abort", cancel, { once: true });
    reply.head(200, { "content-type": streamContentType(head.contentType) });
    socket.attach({
      write: (body) => {
        void reply.write(encodeMessage(body)).then(() => socket.onDrain());
        return false;
      },
      end: () => undefined,
      pause: () => undefined,
      resume: () => undefined,
    });
    const reader = createMessageReader(this.serving.limits);
    reader.push(request.body, 0, request.body.length);
    while (reader.next()) socket.onMessage(reader.message.subarray(reader.start, reader.end));
    const failure = readFailure(reader);
    if (failure === undefined) socket.onHalfClose();
    else end(failure);
    await serveStream(this.serving.handler, head, socket, running, end);
  }
}
