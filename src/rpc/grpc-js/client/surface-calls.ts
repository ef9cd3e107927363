// The call objects that a client returns: an event emitter or a Node stream, depending on the kind
// of method. This file also has the listeners that turn responses into callbacks and events.

import { EventEmitter } from "node:events";
import { Duplex, Readable, Writable } from "node:stream";
import type { AuthContext } from "../auth-context.ts";
import { Status } from "../constants.ts";
import type {
  ClientMethodDefinition,
  Deserialize,
  ReadableOf,
  Serialize,
  Untyped,
  WritableOf,
  WriteCallback,
} from "../definitions.ts";
import type { Metadata } from "../metadata.ts";
import { type ServiceError, type StatusObject, serviceError } from "../statuses.ts";
import { StreamFeeder } from "../stream-feeder.ts";
import type { InterceptingCallInterface, InterceptingListener } from "./intercepting-call.ts";

/** Receives the error or the single response of a client call. */
export type UnaryCallback<Response> = (error: ServiceError | null, value?: Response) => void;

/** The methods and events that all four kinds of client calls have. */
interface CallControl {
  /** The outermost link of the interceptor chain, which is set when the call starts. */
  call?: InterceptingCallInterface;
  /** Ends the call with CANCELLED, on the server too. */
  cancel(): void;
  /** Returns the server's address, or the channel's target while the call has no connection. */
  getPeer(): string;
  /** Returns the server's verified identity, or null while the call has no connection. */
  getAuthContext(): AuthContext | null;
  /** Listens for the response headers. */
  on(event: "metadata", listener: (metadata: Metadata) => void): this;
  /** Listens for the final status, which is also emitted after a success. */
  on(event: "status", listener: (status: StatusObject) => void): this;
  /** Listens for the response headers. */
  once(event: "metadata", listener: (metadata: Metadata) => void): this;
  /** Listens for the final status, which is also emitted after a success. */
  once(event: "status", listener: (status: StatusObject) => void): this;
}

/** The client's handle for a call with one request and one response. */
export type ClientUnaryCall = CallControl & EventEmitter;
/** The client's side of a call with a stream of responses. */
export type ClientReadableStream<Response> = ClientUnaryCall &
  ReadableOf<Response> & {
    /** Converts received bytes to a response. */
    deserialize: Deserialize<Response>;
  };
/** The client's side of a call with a stream of requests. */
export type ClientWritableStream<Request> = ClientUnaryCall &
  WritableOf<Request> & {
    /** Converts a request to the bytes that are sent. */
    serialize: Serialize<Request>;
  };
/** The client's side of a call with streams in both directions. */
export type ClientDuplexStream<Request, Response> = ClientWritableStream<Request> &
  ClientReadableStream<Response>;
type RequestStream = CallControl & Writable & { readonly path: string };

/** A client call of any of the four kinds. */
export type Call =
  | ClientUnaryCall
  | ClientReadableStream<Untyped>
  | ClientWritableStream<Untyped>
  | ClientDuplexStream<Untyped, Untyped>;

/** Creates the call object for a method. Its `call` property is set when the call starts. */
export function createClientCall(method: ClientMethodDefinition): ClientUnaryCall {
  const { requestStream, responseStream } = method;
  if (!requestStream && !responseStream) return new UnaryCall();
  const Stream = requestStream ? (responseStream ? DuplexCall : WritableCall) : ReadableCall;
  return Object.assign(new Stream({ objectMode: true, write, final }), {
    path: method.path,
    serialize: method.requestSerialize,
    deserialize: method.responseDeserialize,
  });
}

function withCallControl(Base: new (options?: object) => EventEmitter) {
  return class ClientCall extends Base {
    call?: InterceptingCallInterface;

    cancel(): void {
      this.call?.cancelWithStatus(Status.CANCELLED, "Cancelled on client");
    }

    getPeer(): string {
      return this.call?.getPeer() ?? "unknown";
    }

    getAuthContext(): AuthContext | null {
      return this.call?.getAuthContext() ?? null;
    }
  };
}

const UnaryCall = withCallControl(EventEmitter);
const ReadableCall = withCallControl(Readable);
const WritableCall = withCallControl(Writable);
const DuplexCall = withCallControl(Duplex);

/** Implements `Writable._write`. As in grpc-js, write flags are passed in place of the encoding. */
function write(
  this: RequestStream,
  message: unknown,
  flags: unknown,
  callback: WriteCallback,
): void {
  const onRefused = (status?: StatusObject) => stopWriter(this, status);
  this.call?.sendMessageWithContext({ callback, onRefused, flags: Number(flags) || 0 }, message);
}

/**
 * Stops a writer that continues long after its call has ended. A pipeline, a pipe or a loop that
 * waits for "drain" notices that the stream is destroyed, and releases its source. Any other writer
 * just stalls, as in grpc-js, because it might spin on writes that fail immediately.
 */
function stopWriter(stream: RequestStream, status: StatusObject | undefined): void {
  if (stream.listenerCount("close") + stream.listenerCount("drain") === 0) return;
  if (stream instanceof Readable) {
    // A response stream has already emitted its error, but its messages may still be unread.
    if (stream.readableLength === 0) stream.destroy();
    else stream.once("end", () => stream.destroy());
    return;
  }
  // The call's callback reports the status, so programs do not expect to need an error listener.
  stream.on("error", () => {});
  const error = new Error("Cannot write: the server has already ended the call");
  stream.destroy(status?.code ? serviceError(status, stream.path) : error);
}

function final(this: CallControl, callback: WriteCallback): void {
  this.call?.halfClose();
  callback();
}

/** The listener for methods with a single response. It reports the result to the callback. */
export class CallbackListener implements InterceptingListener {
  readonly #call: EventEmitter;
  readonly #path: string;
  #callback: UnaryCallback<unknown> | undefined;
  #response: unknown = null;

  constructor(call: EventEmitter, path: string, callback: UnaryCallback<unknown> | undefined) {
    this.#call = call;
    this.#path = path;
    this.#callback = callback;
  }

  onReceiveMetadata(metadata: Metadata): void {
    this.#call.emit("metadata", metadata);
  }

  onReceiveMessage(message: unknown): void {
    this.#response = message;
  }

  onReceiveStatus(status: StatusObject): void {
    const callback = this.#callback;
    if (callback === undefined) return;
    this.#callback = undefined;
    if (status.code !== Status.OK) callback(serviceError(status, this.#path));
    else if (this.#response !== null) callback(null, this.#response);
    else
      callback(
        serviceError(
          { ...status, code: Status.UNIMPLEMENTED, details: "No message received" },
          this.#path,
        ),
      );
    this.#call.emit("status", status);
  }
}

/**
 * Returns the listener for methods with a response stream. It pushes the responses into `stream`.
 */
export function streamListener(
  stream: Readable,
  path: string,
  call: InterceptingCallInterface,
): InterceptingListener {
  const feeder = new StreamFeeder(stream, call);
  let hasEnded = false;
  return {
    onReceiveMetadata(metadata) {
      stream.emit("metadata", metadata);
      // The status follows the messages, so start reading now. Otherwise a caller that reads no
      // messages would never see an error.
      feeder.requestLater();
    },
    onReceiveMessage: (message) => feeder.push(message),
    onReceiveStatus(status) {
      if (hasEnded) return;
      hasEnded = true;
      stream.push(null);
      if (status.code !== Status.OK) stream.emit("error", serviceError(status, path));
      stream.emit("status", status);
    },
  };
}
