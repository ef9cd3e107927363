// The public types of a gRPC call on the client. Typed methods and streams are built on top of raw
// calls, which exchange serialized messages through a listener and a handle.

import type { StatusCode } from "../../base/status.ts";
import type { Metadata, MetadataLike } from "./metadata.ts";
import type {
  Encoding,
  MessageInit,
  MessageOf,
  MethodDefinition,
  MethodInfo,
  Peer,
  ServiceDefinition,
} from "./types.ts";

/** The metadata, limits and callbacks of one client call. */
export interface CallOptions {
  /** The request headers to send. */
  readonly metadata?: Metadata;
  /** Cancels the call when it aborts, on the server too. */
  readonly signal?: AbortSignal;
  /**
   * Time limit for the call, measured from now. The default is Infinity. If several limits are set,
   * the earliest applies.
   */
  readonly timeoutMs?: number;
  /** The call's deadline, as a Date or in milliseconds since the Unix epoch. */
  readonly deadline?: Date | number;
  /**
   * A deadline on the clock of `channel.nowMs()`. Use it to propagate a handler's
   * `context.deadlineMs`. Milliseconds since the Unix epoch are also accepted.
   */
  readonly deadlineMs?: number;
  /**
   * If true, the call waits for a connection instead of failing with UNAVAILABLE while no endpoint
   * is reachable.
   */
  readonly waitForReady?: boolean;
  /** The compression of request messages. By default, they are not compressed. */
  readonly encoding?: Encoding;
  /** Maximum size of a response message. Defaults to the channel's limit. */
  readonly maxReceiveMessageBytes?: number;
  /** Maximum size of a request message. Defaults to the channel's limit. */
  readonly maxSendMessageBytes?: number;
  /** Call credentials that replace the channel's. They are invoked for each attempt. */
  readonly credentials?: CallCredentials;
  /**
   * Overrides the :authority header for this call. It does not affect the choice of connection or
   * the certificate check.
   */
  readonly authority?: string;
  /** The key for the ring_hash balancer. Calls with the same key go to the same endpoint. */
  readonly hashKey?: string;
  /** Called once after the call has ended, even if it was never sent. */
  readonly onFinish?: (report: CallReport) => void;
  /** Called with the response headers when they arrive. */
  readonly onHeaders?: (headers: Metadata) => void;
  /** Called with the trailers before the call settles, even if the call fails. */
  readonly onTrailers?: (trailers: Metadata) => void;
  /** @internal Only for a unary call without compression. */
  readonly stamper?: RequestStamper;
}

/** @internal Adapts a request to each connection on which it is about to be sent. */
export interface RequestStamper {
  /** Receives the server's `Http2Options.announce`. A returned status fails the call as unsent. */
  admit(announcement: Uint8Array | undefined): { code: StatusCode; message: string } | undefined;
  /** Returns the message to send instead, if any. */
  stamp(source: Uint8Array, start: number, end: number): Uint8Array | undefined;
}

/**
 * Call options as accepted at run time, where plain JavaScript callers may pass metadata in any
 * form. Typed clients declare CallOptions instead, because a wider parameter type would break
 * existing functions that stand in for their methods.
 */
export type CallInit = Omit<CallOptions, "metadata"> & { readonly metadata?: MetadataLike };

/**
 * Returns the metadata that authenticates a call, such as an `authorization` header, or a promise
 * of it. If it throws a StatusError, the call fails with that code. Any other error fails the call
 * with UNAUTHENTICATED.
 */
export type CallCredentials = (method: MethodInfo) => MetadataLike | Promise<MetadataLike>;

/** The result and timing of a finished call. */
export interface CallReport {
  /** The path, name and kind of the method. */
  readonly method: MethodInfo;
  /** The gRPC status code, which is OK after a success. */
  readonly code: StatusCode;
  /** The text that accompanies the status code. */
  readonly message: string;
  /** The metadata that the server sends at the end of the call. */
  readonly trailers: Metadata;
  /** When the call started, in milliseconds since the Unix epoch. */
  readonly startedMs: number;
  /** The time from the start to the end of the call, including all attempts. */
  readonly durationMs: number;
  /**
   * Number of times that the call was sent, which is 0 if it never got a connection. With a retry
   * or hedging policy, it is the number of attempts started.
   */
  readonly attempts: number;
}

/** Controls the compression of one request message. */
export interface WriteOptions {
  /** Set to false to send this message uncompressed even though the call has an encoding. */
  readonly compress?: boolean;
}

/**
 * A stream of responses. It can be iterated only once, and leaving the loop early cancels the call.
 */
export interface ServerStream<Response> extends AsyncIterable<Response> {
  /** Resolves with the response headers. Rejects if the call fails before they arrive. */
  readonly headers: Promise<Metadata>;
  /** Resolves with the trailers when the call ends, whatever its status. */
  readonly trailers: Promise<Metadata>;
  /** Ends the call with CANCELLED, on the server too. */
  cancel(): void;
}

/** A stream of requests with a single response. */
export interface ClientStream<Request, Response> {
  /**
   * Sends a request, and resolves when the stream is ready for the next one. Rejects if the call
   * has failed or `end` was called. Once the server has responded, further requests are dropped.
   * Use `trailers` to detect that and stop writing.
   */
  write(request: Request, options?: WriteOptions): Promise<void>;
  /** Signals to the server that no more requests follow. */
  end(): void;
  /** Resolves with the server's response. Rejects with an RpcError if the call fails. */
  readonly response: Promise<Response>;
  /** Resolves with the response headers. Rejects if the call fails before they arrive. */
  readonly headers: Promise<Metadata>;
  /** Resolves with the trailers when the call ends, whatever its status. */
  readonly trailers: Promise<Metadata>;
  /** Ends the call with CANCELLED, on the server too. */
  cancel(): void;
}

/** A call with streams in both directions. Write the requests and iterate over the responses. */
export interface BidiStream<Request, Response> extends ServerStream<Response> {
  /** Like `ClientStream.write`, but it also rejects once all responses have been read. */
  write(request: Request, options?: WriteOptions): Promise<void>;
  /** Signals to the server that no more requests follow. */
  end(): void;
}

/**
 * The client function type for a method. A method loaded at run time has one untyped signature for
 * all kinds.
 */
export type ClientMethod<Method extends MethodDefinition> = boolean extends Method["requestStream"]
  ? AnyClientMethod
  : KnownClientMethod<Method>;

/** The client function of a method that was loaded at run time, whose types are unknown. */
// biome-ignore lint/suspicious/noExplicitAny: the message types are unknown until the file is loaded
export type AnyClientMethod = (...args: any[]) => any;

/** The client function of a generated method, whose form depends on which sides stream. */
export type KnownClientMethod<Method extends MethodDefinition> =
  Method["requestStream"] extends true
    ? Method["responseStream"] extends true
      ? (
          options?: CallOptions,
        ) => BidiStream<MessageInit<Method["requestType"]>, MessageOf<Method["responseType"]>>
      : (
          options?: CallOptions,
        ) => ClientStream<MessageInit<Method["requestType"]>, MessageOf<Method["responseType"]>>
    : Method["responseStream"] extends true
      ? (
          request: MessageInit<Method["requestType"]>,
          options?: CallOptions,
        ) => ServerStream<MessageOf<Method["responseType"]>>
      : (
          request: MessageInit<Method["requestType"]>,
          options?: CallOptions,
        ) => Promise<MessageOf<Method["responseType"]>>;

/** One function for each method of a service, as `createClient` returns them. */
export type Client<Service extends ServiceDefinition> = {
  readonly [Name in keyof Service["methods"]]: ClientMethod<Service["methods"][Name]>;
};

/**
 * The connectivity of a channel or subchannel. It is IDLE until a connection is needed, in
 * TRANSIENT_FAILURE after connecting has failed, and SHUTDOWN once it is closed.
 */
export type ChannelState = "IDLE" | "CONNECTING" | "READY" | "TRANSIENT_FAILURE" | "SHUTDOWN";

/** Receives the events of a client call. `onEnd` is called exactly once, as the last event. */
export interface ClientCallListener {
  /** Called with the response headers when they arrive. */
  onHeaders(headers: Metadata): void;
  /** Receives a decompressed message. `compressed` is true if it was compressed on the wire. */
  onMessage(message: Buffer, start: number, end: number, compressed: boolean): void;
  /** Called when the output falls below its high-water mark after a `write` returned false. */
  onDrain(): void;
  /** Called once with the final status and the trailers. */
  onEnd(code: StatusCode, message: string, trailers: Metadata): void;
}

/** A client call with serialized messages. Its methods have no effect after `onEnd`. */
export interface ClientCallHandle {
  /**
   * Queues one message. Returns false if the caller should wait for `onDrain`. The caller must not
   * modify the bytes afterwards.
   */
  write(source: Uint8Array, start: number, end: number, options?: WriteOptions): boolean;
  /**
   * Combines `write` and `halfClose` in one frame. A handle returned by an interceptor may not have
   * this method.
   */
  writeLast?(source: Uint8Array, start: number, end: number): void;
  /** The server that the call was last sent to. It remains available after the call ends. */
  readonly peer?: Peer | undefined;
  /** Signals to the server that no more messages will be written. */
  halfClose(): void;
  /** Ends the call with CANCELLED on both the client and the server. */
  cancel(reason?: string): void;
  /** Suspends `onMessage` and `onEnd`. Flow control then stops the server from sending. */
  pause(): void;
  /** Continues the delivery of messages after `pause`. */
  resume(): void;
}

/** Starts a call with serialized messages. */
export type StartCall = (
  method: MethodInfo,
  options: CallOptions,
  listener: ClientCallListener,
) => ClientCallHandle;

/**
 * Wraps every call of a channel. An interceptor can change the options, wrap or replace the
 * listener, or start the call again.
 */
export type ClientInterceptor = (next: StartCall) => StartCall;
