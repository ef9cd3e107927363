// The server side of the gRPC transport. The handler can only look up endpoints by name, so each
// one is registered with the gRPC server on its first call.

import { Status, StatusError } from "../../../base/status.ts";
import { systemClock } from "../../../io/time/clock.ts";
import type { Metadata } from "../../../rpc/grpc/metadata.ts";
import { GrpcServer } from "../../../rpc/grpc/server/server.ts";
import type {
  RawStreamCall,
  RawStreamHandler,
  RawUnaryCall,
  ServerCall,
} from "../../../rpc/grpc/server-types.ts";
import { findHeader } from "../../../rpc/http2/header-rules.ts";
import { type Listener, listen } from "../../../rpc/http2/listener.ts";
import { ignoringReceiver } from "../../../rpc/http2/stream.ts";
import {
  ErrorCode,
  type HeaderList,
  type Http2Stream,
  type StreamReceiver,
} from "../../../rpc/http2/types.ts";
import { networkListenOptionsOf } from "../calls/address.ts";
import { cancelledError, unknownEndpoint } from "../calls/call-error.ts";
import { defaultMaxMessageBytes } from "../calls/call-head.ts";
import { maxRunning, type RunningCall, RunningCalls } from "../calls/running-calls.ts";
import { serveStream, serveUnary } from "../calls/serve-call.ts";
import { StreamSocket } from "../calls/stream-socket.ts";
import type { CallHandler, CallHead, ListenOptions, TransportListener } from "../transport.ts";
import { defaultContentType, headersOf, metadataOf } from "./grpc-headers.ts";

export class GrpcListener implements TransportListener {
  address = "";
  readonly #handler: CallHandler;
  readonly #server: GrpcServer;
  readonly #running: RunningCalls;
  readonly #registered = new Set<string>();
  #listener: Listener | undefined;

  constructor(handler: CallHandler, options: ListenOptions) {
    this.#handler = handler;
    this.#running = new RunningCalls(systemClock);
    this.#server = new GrpcServer({
      maxReceiveMessageBytes: options.messageBytesMax ?? defaultMaxMessageBytes,
    });
  }

  async open(address: string, options: ListenOptions): Promise<void> {
    const server = this.#server;
    this.#listener = await listen({
      ...networkListenOptionsOf(address, options),
      onGrpcStream: (stream, headers, endStream) => this.#onStream(stream, headers, endStream),
      sessionEvents: server.sessionEvents,
      onSession: (session) => {
        server.onSession(session);
        return true;
      },
    });
    this.address = this.#listener.address;
  }

  async close(graceMs = 0): Promise<void> {
    await Promise.all([this.#listener?.close(graceMs), this.#running.idle(graceMs)]);
  }

  #onStream(stream: Http2Stream, headers: HeaderList, endStream: boolean): StreamReceiver {
    if (this.#running.count >= maxRunning || this.#handler.isFull) {
      // REFUSED_STREAM tells the client that the call was not executed.
      stream.reset(ErrorCode.REFUSED_STREAM);
      return ignoringReceiver;
    }
    const path = findHeader(headers, ":path") ?? "";
    if (!this.#registered.has(path) && this.#register(path)) {
      // Pass a copy, because the server may have cached this header list as an unknown method.
      return this.#server.onStream(stream, headers.slice(), endStream);
    }
    return this.#server.onStream(stream, headers, endStream);
  }

  /** Registers the endpoint at `path`. Returns false if the handler does not have it. */
  #register(path: string): boolean {
    const [, service = "", endpoint = "", ...rest] = path.split("/");
    const kind = rest.length === 0 ? this.#handler.kindOf(service, endpoint) : undefined;
    if (kind === undefined) return false;
    this.#registered.add(path);
    if (kind === "unary") {
      this.#server.addRawUnary(path, (call, message, start, end) =>
        this.#call(call, message.subarray(start, end)),
      );
    } else this.#server.addRawStream(path, (call) => this.#open(call));
    return true;
  }

  #call(call: RawUnaryCall, body: Buffer): void {
    const head = this.#headOf(call);
    this.#checkKnown(head);
    const running = this.#begin(call);
    call.onCancel = () => running.abort(cancelledError());
    void serveUnary(this.#handler, head, body, running, {
      reply: (reply) => {
        if (call.cancelled) return;
        const metadata = metadataOf(reply.headers, defaultContentType);
        if (metadata !== undefined) call.sendHeaders(metadata);
        call.reply(reply.body, 0, reply.body.length);
      },
      fail: ({ code, message }) => {
        if (!call.cancelled) call.fail(code, message);
      },
    });
  }

  #open(call: RawStreamCall): RawStreamHandler {
    const head = this.#headOf(call);
    this.#checkKnown(head);
    const running = this.#begin(call);
    let hasEnded = false;
    const end = (code: Parameters<typeof call.end>[0], message: string): void => {
      if (hasEnded) return;
      hasEnded = true;
      call.end(code, message);
      socket.finish(code === Status.OK ? undefined : new StatusError(code, message));
    };
    const socket = new StreamSocket(
      () => {
        running.abort(cancelledError());
        end(Status.CANCELLED, "the call was cancelled by the server");
      },
      () => undefined,
    );
    socket.attach({
      write: (body) => call.write(body, 0, body.length),
      // The stream ends only when its handler returns, because the handler may still fail.
      end: () => undefined,
      pause: () => call.pause(),
      resume: () => call.resume(),
    });
    // Defer the handler, so that the call has its receiver before the handler writes to it or ends
    // it.
    queueMicrotask(() => {
      void serveStream(this.#handler, head, socket, running, (failure) =>
        end(failure?.code ?? Status.OK, failure?.message ?? ""),
      );
    });
    return {
      onMessage: (source, start, stop) => socket.onMessage(source.subarray(start, stop)),
      onHalfClose: () => socket.onHalfClose(),
      onDrain: () => socket.onDrain(),
      onCancel: () => {
        hasEnded = true;
        running.abort(cancelledError());
        socket.finish(cancelledError());
      },
    };
  }

  /** Tracks a call without a timeout, because the gRPC server enforces the deadline. */
  #begin(call: ServerCall): RunningCall {
    return this.#running.begin(call.peer.address, Number.POSITIVE_INFINITY, () => undefined);
  }

  #headOf(call: ServerCall): CallHead {
    const { headers, contentType } = headersOf(call.metadata as Metadata);
    const timeoutMs = Math.max(0, call.deadlineMs - systemClock.now());
    const { service, name } = call.method;
    return { service, endpoint: name, contentType, headers, timeoutMs };
  }

  /** Throws if the endpoint has been removed since it was registered. */
  #checkKnown({ service, endpoint }: CallHead): void {
    if (this.#handler.kindOf(service, endpoint) !== undefined) return;
    const { code, message } = unknownEndpoint(service, endpoint);
    throw new StatusError(code, message);
  }
}
