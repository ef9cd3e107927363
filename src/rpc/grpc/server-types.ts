// The public types of a gRPC call on the server. Raw calls exchange serialized messages through
// callbacks and are the hot path. Typed handlers are built on top of them.

import type { StatusCode } from "../../base/status.ts";
import type { Numbering } from "../../wire/write-numbers.ts";
import type { HeaderList, Http2Session } from "../http2/types.ts";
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

/**
 * Admission control for a server. Its accounts are consulted for every call, so they must be fast.
 */
export interface CallAdmission {
  /** Returns the account that a connection's calls are charged to. Called once per connection. */
  accountOf(session: Http2Session): CallAccount;
}

/**
 * Tracks the calls of one client. If a method returns a string, the call fails with
 * RESOURCE_EXHAUSTED and that message.
 */
export interface CallAccount {
  /** Called when a call starts. */
  enter(): string | undefined;
  /** Called when the request message of a unary call has arrived. */
  receive(bytes: number): string | undefined;
  /** Called when an admitted call ends. `bytes` is the amount that `receive` accepted for it. */
  leave(bytes: number): void;
}

/** The members common to all server calls, raw and typed. */
export interface ServerCall {
  /** The account that the call is charged to. Undefined if the server has no admission control. */
  readonly account?: CallAccount | undefined;
  /** The path, name and kind of the method. */
  readonly method: MethodInfo;
  /**
   * The raw request headers. Calls on one connection usually share the same object if their header
   * blocks are equal.
   */
  readonly headers: HeaderList;
  /** The request metadata, parsed on first access. */
  readonly metadata: Metadata;
  /** The deadline on the server's monotonic clock, or Infinity if the call has none. */
  readonly deadlineMs: number;
  /**
   * True once the call has been ended by the client, its deadline, a lost connection or a failure
   * outside the handler.
   */
  readonly cancelled: boolean;
  /** The client's address and certificate. */
  readonly peer: Peer;
  /** Sends the response headers. Call this at most once, before the first response message. */
  sendHeaders(metadata: MetadataLike): void;
  /** Sets the metadata that is sent in the call's trailers, replacing any that was set before. */
  setTrailers(metadata: MetadataLike): void;
  /**
   * The compression of response messages. The default is identity. Set it before the response
   * headers are sent. It stays identity if the client does not accept the encoding.
   */
  responseEncoding: Encoding;
  /** Whether the most recently delivered request message was compressed. */
  readonly messageCompressed: boolean;
  /**
   * Whether subsequent messages are compressed. It has no effect if `responseEncoding` is identity.
   */
  compress: boolean;
}

/**
 * A unary call with serialized messages. Answer it exactly once, now or later, with `reply` or
 * `fail`.
 */
export interface RawUnaryCall extends ServerCall {
  /** @internal A member sets this for a write that its client has numbered. */
  numbering?: Numbering | undefined;
  /**
   * Sends the response and ends the call with OK. Does nothing if the call was cancelled. The
   * caller must not modify the bytes afterwards.
   */
  reply(source: Uint8Array, start: number, end: number): void;
  /**
   * Like `reply`, but the response is the concatenation of `parts`. This avoids copying a large
   * message.
   */
  replyParts(parts: readonly Uint8Array[]): void;
  /**
   * Starts a response of `length` bytes that is sent incrementally. Send the bytes with
   * `replyPart`, and then call `endReply`, or `fail` if the rest cannot be produced. Returns false
   * if the call has already ended.
   */
  beginReply(length: number): boolean;
  /**
   * Sends the next part of the response. Returns false if the caller should wait for `onDrain`
   * before sending more.
   */
  replyPart(source: Uint8Array, start: number, end: number): boolean;
  /** Completes the response that `beginReply` started, and ends the call with OK. */
  endReply(): void;
  /** Called when more parts may be sent after `replyPart` returned false. */
  onDrain: (() => void) | undefined;
  /**
   * True if response parts are sent as the client reads them. False for an in-process call, which
   * buffers the whole response.
   */
  readonly isPaced: boolean;
  /**
   * True if the connection has a large backlog of output. A handler that can delay further output
   * should do so.
   */
  readonly isCongested: boolean;
  /**
   * False if the transport has copied or dropped all response bytes so far, so that their buffers
   * may be reused. A call that lacks this property may refer to them indefinitely.
   */
  readonly holdsReply?: boolean;
  /** Ends the call with an error status instead of a response. */
  fail(code: StatusCode, message: string, trailers?: MetadataLike): void;
  /**
   * Called if the call is cancelled. It is called at most once, and never after the call is
   * answered.
   */
  onCancel: (() => void) | undefined;
  /** A number that the handler may use for its own bookkeeping. */
  ticket: number;
}

/** Handles a unary call whose serialized request is in `message`, from `start` up to `end`. */
export type RawUnaryHandler = (
  call: RawUnaryCall,
  message: Buffer,
  start: number,
  end: number,
) => void;

/** A streaming call with serialized messages. */
export interface RawStreamCall extends ServerCall {
  /**
   * Queues one message. Returns false if the output is above its high-water mark, in which case the
   * caller should wait for `onDrain`. Further writes are still queued. The caller must not modify
   * the bytes afterwards.
   */
  write(source: Uint8Array, start: number, end: number): boolean;
  /**
   * Like `write`, but the message is the concatenation of `parts`, which are copied before this
   * returns.
   */
  writeParts(parts: readonly Uint8Array[]): boolean;
  /**
   * Queues a batch of messages that already have their 5-byte prefixes (a zero flag and the
   * length). This suits streams with many small messages. The bytes are sent without compression or
   * a size check. The last message may be incomplete, in which case the next call supplies the rest
   * with `messages` set to 0.
   */
  writeFramed(source: Uint8Array, start: number, end: number, messages: number): boolean;
  /** Ends the call with a status. Nothing is sent or received afterwards. */
  end(code: StatusCode, message: string, trailers?: MetadataLike): void;
  /**
   * Ends the call by resetting the stream, for a client that has stopped reading. Queued output is
   * discarded, and the client sees INTERNAL.
   */
  abort(reason: string): void;
  /** Stops delivering messages. Flow control then stops the client from sending. */
  pause(): void;
  /** Continues the delivery of messages after `pause`. */
  resume(): void;
  /** The size of the output that has been written but not yet passed to the socket. */
  readonly bufferedBytes: number;
}

/** Receives the events of a streaming call. No event follows `end()` or `onCancel`. */
export interface RawStreamHandler {
  /**
   * @internal True if `onMessage` and `onHalfClose` run no user code, so that they do not need the
   * call's async context.
   */
  readonly skipsContext?: boolean;
  /** Called with each serialized request, which is in `message` from `start` up to `end`. */
  onMessage(message: Buffer, start: number, end: number): void;
  /** Called when the client has finished sending messages. */
  onHalfClose(): void;
  /** Called if the call is cancelled, its deadline passes or its connection is lost. */
  onCancel(): void;
  /** Called when the output falls below its high-water mark after a `write` returned false. */
  onDrain(): void;
}

/** Called at the start of a raw streaming call. It returns the receiver of the call's events. */
export type RawStreamOpener = (call: RawStreamCall) => RawStreamHandler;

/** The call as seen by a typed handler. */
export interface CallContext extends ServerCall {
  /** Aborts when the call is cancelled, its deadline passes or the connection is lost. */
  readonly signal: AbortSignal;
}

/**
 * A typed handler of any kind, as an interceptor's `wrap` sees it. Its input and its result are
 * each a message or a stream of messages.
 */
// biome-ignore lint/suspicious/noExplicitAny: an interceptor sees messages of every type
export type AnyHandler = (request: any, context: CallContext) => any;

/**
 * The handler type for a method, derived from its generated definition. A method loaded at run time
 * accepts any handler.
 */
export type MethodHandler<Method extends MethodDefinition> = boolean extends Method["requestStream"]
  ? AnyHandler
  : KnownHandler<Method>;

/** The handler of a generated method, whose form depends on which sides stream. */
export type KnownHandler<Method extends MethodDefinition> = Method["requestStream"] extends true
  ? Method["responseStream"] extends true
    ? (
        requests: AsyncIterable<MessageOf<Method["requestType"]>>,
        context: CallContext,
      ) => AsyncIterable<MessageInit<Method["responseType"]>>
    : (
        requests: AsyncIterable<MessageOf<Method["requestType"]>>,
        context: CallContext,
      ) => Promise<MessageInit<Method["responseType"]>>
  : Method["responseStream"] extends true
    ? (
        request: MessageOf<Method["requestType"]>,
        context: CallContext,
      ) => AsyncIterable<MessageInit<Method["responseType"]>>
    : (
        request: MessageOf<Method["requestType"]>,
        context: CallContext,
      ) => MessageInit<Method["responseType"]> | Promise<MessageInit<Method["responseType"]>>;

/**
 * A service's handlers, keyed by the method names in its definition. Omitted methods return
 * UNIMPLEMENTED.
 */
export type ServiceHandlers<Service extends ServiceDefinition> = {
  readonly [Name in keyof Service["methods"]]?: MethodHandler<Service["methods"][Name]>;
};

/** Receives the final status of a call. A cancellation by the client is reported as CANCELLED. */
export interface CallObserver {
  /** Called once, when the call has ended. */
  onEnd(code: StatusCode, message: string): void;
}

/** Hooks around a server's calls. `onCall` creates an interceptor from a single function. */
export interface ServerInterceptor {
  /**
   * Runs before the handler of every call, raw or typed. Throw a StatusError to reject the call. It
   * may return an observer, but not a promise.
   */
  begin?(call: ServerCall): CallObserver | undefined;
  /** Wraps the handler of a typed method. Called once, when the method is registered. */
  wrap?(method: MethodInfo, handler: AnyHandler): AnyHandler;
  /**
   * Wraps the raw handler of every unary method, including typed ones. Called once, when the method
   * is registered.
   */
  wrapUnary?(method: MethodInfo, handler: RawUnaryHandler): RawUnaryHandler;
  /** Like `wrapUnary`, but for streaming methods. */
  wrapStream?(method: MethodInfo, opener: RawStreamOpener): RawStreamOpener;
}
