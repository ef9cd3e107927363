// The call objects that handlers receive: an event emitter or a Node stream, depending on the kind
// of method. A response stream always sends a status, whether it ends, fails or is destroyed.

import { EventEmitter } from "node:events";
import { Duplex, Readable, Writable } from "node:stream";
import { Status } from "../constants.ts";
import type {
  ReadableOf,
  ServerMethodDefinition,
  Untyped,
  WritableOf,
  WriteCallback,
} from "../definitions.ts";
import { isMetadata, type Metadata } from "../metadata.ts";
import { type PartialStatusObject, statusOfFailure } from "../statuses.ts";
import { failWithException } from "./served-call.ts";
import type {
  ServerCallInfo,
  ServerInterceptingCallInterface,
} from "./server-intercepting-call.ts";

/** The members that a handler's call has for all four kinds of methods. */
export type ServerSurfaceCall = EventEmitter &
  Omit<ServerCallInfo, "getConnectionInfo"> & {
    /**
     * Becomes true when the call ends for any reason. The "cancelled" event is emitted at the same
     * time.
     */
    cancelled: boolean;
    /** The request headers that the caller sent. */
    readonly metadata: Metadata;
    /** Sends the response headers. Call it before the first response. */
    sendMetadata(metadata: Metadata): void;
    /** Returns the method's path, in the form "/package.Service/Method". */
    getPath(): string;
  };

/** The stream to which a handler writes its responses. */
type Responses<Response> = WritableOf<Response> & {
  /** Ends the call after the queued responses, with optional trailers. */
  end(trailers?: Metadata): void;
};

/** The handler's side of a call with one request and one response. */
export type ServerUnaryCall<Request, _Response> = ServerSurfaceCall & {
  /** The client's single message, already deserialized. */
  request: Request;
};
/** The handler's side of a call with a stream of requests. */
export type ServerReadableStream<Request, _Response> = ServerSurfaceCall & ReadableOf<Request>;
/** The handler's side of a call with a stream of responses. */
export type ServerWritableStream<Request, Response> = ServerUnaryCall<Request, Response> &
  Responses<Response>;
/** The handler's side of a call with streams in both directions. */
export type ServerDuplexStream<Request, Response> = ServerReadableStream<Request, Response> &
  Responses<Response>;

export function createServerCall(
  method: ServerMethodDefinition,
  call: ServerInterceptingCallInterface,
  metadata: Metadata,
  request: unknown,
): ServerSurfaceCall {
  const { path, requestStream, responseStream } = method;
  if (!requestStream && !responseStream) return new UnaryCall(path, call, metadata, request);
  const Stream = requestStream ? (responseStream ? DuplexCall : ReadableCall) : WritableCall;
  // Disable autoDestroy: the stream must not be destroyed before the call has ended.
  const stream = new Stream(path, call, metadata, request, {
    objectMode: true,
    autoDestroy: false,
    captureRejections: true,
  });
  if (responseStream) connectResponses(stream as unknown as Writable, call);
  return stream;
}

function withServerCall(Base: new (options?: object) => EventEmitter) {
  return class ServerCall extends Base {
    cancelled = false;
    readonly path: string;
    readonly call: ServerInterceptingCallInterface;
    readonly metadata: Metadata;
    readonly request: unknown;

    constructor(
      path: string,
      call: ServerInterceptingCallInterface,
      metadata: Metadata,
      request: unknown,
      options?: object,
    ) {
      super(options);
      this.path = path;
      this.call = call;
      this.metadata = metadata;
      this.request = request;
    }

    /**
     * Catches exceptions from the handler's listeners. Streams emit events on their own ticks,
     * where an exception would crash the process.
     */
    override emit(event: string | symbol, ...args: unknown[]): boolean {
      try {
        return super.emit(event, ...args);
      } catch (error) {
        failWithException(this.call, this.path, error);
        return true;
      }
    }

    override [EventEmitter.captureRejectionSymbol](error: unknown): void {
      failWithException(this.call, this.path, error);
    }

    sendMetadata(metadata: Metadata): void {
      this.call.sendMetadata(metadata);
    }

    getPath() {
      return this.path;
    }

    getPeer() {
      return this.call.getPeer();
    }

    getDeadline() {
      return this.call.getDeadline();
    }

    getHost() {
      return this.call.getHost();
    }

    getAuthContext() {
      return this.call.getAuthContext();
    }

    getMetricsRecorder() {
      return this.call.getMetricsRecorder();
    }
  };
}

/**
 * In grpc-js, a call with a single response is a writable stream too, so a handler may respond or
 * fail through it instead of the callback. This class provides that without the cost of a stream.
 */
function withSingleResponse(Base: ReturnType<typeof withServerCall>) {
  return class SingleResponseCall extends Base {
    /** The error with which a request stream was destroyed. */
    declare readonly errored?: Error | null;

    write(message: unknown, ...rest: unknown[]): boolean {
      const callback = rest.find((one) => typeof one === "function") as WriteCallback | undefined;
      this.call.sendMessage(message, () => callback && process.nextTick(callback));
      return true;
    }

    end(trailers?: Metadata): this {
      const metadata = isMetadata(trailers) ? trailers : null;
      this.call.sendStatus({ code: Status.OK, details: "OK", metadata });
      return this;
    }

    override emit(event: string | symbol, ...args: Untyped[]): boolean {
      if (event !== "error") return super.emit(event, ...args);
      const isObserved = this.listenerCount("error") > 0;
      // A failed pipeline or loop destroys the request stream, and the handler then still responds.
      if (!isObserved || !this.errored) this.call.sendStatus(statusOfFailure(args[0] ?? {}));
      return !isObserved || super.emit(event, ...args);
    }
  };
}

const UnaryCall = withSingleResponse(withServerCall(EventEmitter));
const ReadableCall = withSingleResponse(withServerCall(Readable));
const WritableCall = withServerCall(Writable);
const DuplexCall = withServerCall(
  class extends Duplex {
    /**
     * Keeps the stream open when a handler leaves its loop over the requests, so that it can still
     * respond.
     */
    override [Symbol.asyncIterator]() {
      return this.iterator({ destroyOnReturn: false });
    }
  },
);

function connectResponses(
  stream: Writable & { cancelled?: boolean },
  call: ServerInterceptingCallInterface,
): void {
  let status: PartialStatusObject = { code: Status.OK, details: "OK" };
  let trailers: Metadata | undefined;
  let isWritten = false;
  let isSent = false;
  const send = () => {
    if (isSent || stream.cancelled) return;
    isSent = true;
    call.sendStatus({ ...status, metadata: status.metadata ?? trailers });
  };
  const end = stream.end.bind(stream);
  stream._write = (message, _encoding, callback) => call.sendMessage(message, callback);
  stream._final = (callback) => {
    isWritten = true;
    callback();
    // Defer the status, so that an error emitted right after `end()` still takes effect.
    process.nextTick(send);
  };
  stream.end = (...args: Untyped[]) => {
    if (isMetadata(args[0])) trailers = args.shift();
    return end(...args);
  };
  stream._destroy = (error, callback) => {
    if (error) status = statusOfFailure(error);
    else if (!isWritten) status = { code: Status.CANCELLED, details: "Cancelled on server" };
    send();
    callback(error);
  };
  // A handler fails a call by emitting an error. The status follows the messages already written,
  // unless the stream can no longer flush them.
  stream.on("error", (error) => {
    status = statusOfFailure(error ?? {});
    if (stream.errored) send();
    else stream.end();
  });
}
