// The words that both ends of a gRPC call share, and what a handler sees of a call. Raw calls are
// bytes in and bytes out without a promise (the hot path); typed calls are built on top of them.

import type { StatusCode } from "../../base/status.ts";
import type { FileInit } from "../../wire/file-descriptors.ts";
import type { HeaderList, Http2Session } from "../http2/types.ts";
import type { Metadata, MetadataLike } from "./metadata.ts";

export type MethodKind = "unary" | "client-stream" | "server-stream" | "bidi";

export type Encoding = "identity" | "gzip" | "deflate";

/** A generated message codec. `decode` throws on malformed input. */
export interface MessageType<Message> {
  encode(message: Message): { finish(): Uint8Array };
  decode(bytes: Uint8Array): Message;
  // biome-ignore lint/suspicious/noExplicitAny: generated codecs take their own deep partial type
  fromPartial(partial: any): Message;
}

export interface MethodDefinition {
  readonly name: string;
  // biome-ignore lint/suspicious/noExplicitAny: the message type is inferred from the definition
  readonly requestType: MessageType<any>;
  readonly requestStream: boolean;
  // biome-ignore lint/suspicious/noExplicitAny: the message type is inferred from the definition
  readonly responseType: MessageType<any>;
  readonly responseStream: boolean;
}

/** What code generation writes for a service, e.g. `KVDefinition`. */
export interface ServiceDefinition {
  readonly fullName: string;
  readonly methods: Readonly<Record<string, MethodDefinition>>;
  /** The descriptors of its file and of what that imports, for reflection. Code from ts-proto has none. */
  readonly files?: () => readonly FileInit[];
}

/** The decoded message of a codec. */
export type MessageOf<Type> = Type extends { decode(bytes: Uint8Array): infer Message }
  ? Message
  : never;

/** What may be given where a message is sent: fields that are left out have their default. */
export type MessageInit<Type> = Type extends { fromPartial(partial: infer Partial): unknown }
  ? Partial
  : never;

export interface MethodInfo {
  /** "/package.Service/Method". */
  readonly path: string;
  readonly service: string;
  readonly name: string;
  readonly kind: MethodKind;
}

export interface Peer {
  readonly address: string;
  /** Our own end of the connection. */
  readonly localAddress?: string;
  /** True when the connection is encrypted. */
  readonly secure: boolean;
  /** The peer's certificate as node:tls gives it; undefined without TLS or without a certificate. */
  readonly certificate: unknown;
}

/** Decides which calls are let in. It is on every call's way. */
export interface CallAdmission {
  /** Asked once per connection. */
  accountOf(session: Http2Session): CallAccount;
}

/** What calls of one client are counted with. A text refuses with RESOURCE_EXHAUSTED. */
export interface CallAccount {
  /** A call begins. */
  enter(): string | undefined;
  /** The message of a unary call came. */
  receive(bytes: number): string | undefined;
  /** A call that had entered has ended; `bytes` are those it had received. */
  leave(bytes: number): void;
}

/** What every call on the server offers, raw or typed. */
export interface ServerCall {
  /** Undefined where calls are not counted. */
  readonly account?: CallAccount | undefined;
  readonly method: MethodInfo;
  /** As received: the same object for calls of a connection whose header blocks are equal, mostly. */
  readonly headers: HeaderList;
  /** Request metadata; parsed when first read. */
  readonly metadata: Metadata;
  /** On the clock of the server; Infinity without a deadline. */
  readonly deadlineMs: number;
  /** True once the peer, the deadline or the connection ended the call. */
  readonly cancelled: boolean;
  readonly peer: Peer;
  /** Response headers. At most once and before the first reply or message. */
  sendHeaders(metadata: MetadataLike): void;
  /** Metadata added to the trailers that end the call. Replaces what was set before. */
  setTrailers(metadata: MetadataLike): void;
  /**
   * The encoding declared in the response headers; identity unless set before they are sent. It
   * stays identity when the client does not accept the encoding.
   */
  responseEncoding: Encoding;
  /** Whether the request message that was delivered last came compressed. */
  readonly messageCompressed: boolean;
  /** Whether messages sent from now on are compressed, where `responseEncoding` is not identity. */
  compress: boolean;
}

/** One unary call on bytes. Answer it exactly once, now or later, with `reply` or `fail`. */
export interface RawUnaryCall extends ServerCall {
  /** Ends the call with OK and this message. Ignored when the call was cancelled. The bytes must not change afterwards. */
  reply(source: Uint8Array, start: number, end: number): void;
  /** As `reply`, with a message that is the parts one after another; for large ones. */
  replyParts(parts: readonly Uint8Array[]): void;
  /**
   * As `reply`, with a message of `length` bytes that follow by `replyPart`, as the client takes them, and `endReply`; or
   * `fail`, if the rest can not come. False: the call has ended.
   */
  beginReply(length: number): boolean;
  /** False: the client has enough for now; `onDrain` is called when it wants more. */
  replyPart(source: Uint8Array, start: number, end: number): boolean;
  endReply(): void;
  onDrain: (() => void) | undefined;
  /** False where parts of a reply are kept until it is whole, within this process. */
  readonly isPaced: boolean;
  /** What the connection holds for all calls is much: who can wait with more output should. */
  readonly isCongested: boolean;
  fail(code: StatusCode, message: string, trailers?: MetadataLike): void;
  /** Called at most once, and never after an answer. */
  onCancel: (() => void) | undefined;
  /** Free for the handler's use. */
  ticket: number;
}

export type RawUnaryHandler = (
  call: RawUnaryCall,
  message: Buffer,
  start: number,
  end: number,
) => void;

/** One streaming call on bytes. */
export interface RawStreamCall extends ServerCall {
  /**
   * Queues one message. Returns false when the output is over its bound: the caller should wait for
   * `onDrain`; what it writes regardless is still queued. Bytes must not change afterwards.
   */
  write(source: Uint8Array, start: number, end: number): boolean;
  /** One message out of several parts, copied before the call returns. */
  writeParts(parts: readonly Uint8Array[]): boolean;
  /**
   * Several messages back to back, each behind its 5-byte prefix (0, length): what a stream with many small
   * messages gathers and hands over at once. Sent as they are, without compression or a size check. The last one may
   * be completed by the next call, with 0 `messages`.
   */
  writeFramed(source: Uint8Array, start: number, end: number, messages: number): boolean;
  /** Ends the call; nothing is written or received afterwards. */
  end(code: StatusCode, message: string, trailers?: MetadataLike): void;
  /** As `end`, for a client that does not read: what waits for it is dropped, and it sees INTERNAL. */
  abort(reason: string): void;
  /** Stops messages from being delivered, and in the end the peer from sending. */
  pause(): void;
  resume(): void;
  readonly bufferedBytes: number;
}

/** What a streaming call tells its handler. Nothing comes after `end()` or `onCancel`. */
export interface RawStreamHandler {
  /** @internal `onMessage` and `onHalfClose` call nothing that a user gave: they need no asynchronous context. */
  readonly isQuiet?: boolean;
  onMessage(message: Buffer, start: number, end: number): void;
  /** The client will send no more messages. */
  onHalfClose(): void;
  onCancel(): void;
  /** Output fell under its bound after a `write` returned false. */
  onDrain(): void;
}

export type RawStreamOpener = (call: RawStreamCall) => RawStreamHandler;

/** What a typed handler sees of its call. */
export interface CallContext extends ServerCall {
  /** Aborts when the call is cancelled, its deadline passes or the connection is lost. */
  readonly signal: AbortSignal;
}

/** Message in, message or stream of messages out; what a typed handler looks like to `wrap`. */
// biome-ignore lint/suspicious/noExplicitAny: an interceptor sees messages of every type
export type AnyHandler = (request: any, context: CallContext) => any;

/** The typed handler of a method, from its generated definition. What is loaded at run time takes any. */
export type MethodHandler<Method extends MethodDefinition> = boolean extends Method["requestStream"]
  ? AnyHandler
  : KnownHandler<Method>;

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

/** Handlers by the names of the definition; methods left out answer UNIMPLEMENTED. */
export type ServiceHandlers<Service extends ServiceDefinition> = {
  readonly [Name in keyof Service["methods"]]?: MethodHandler<Service["methods"][Name]>;
};

/** Told how a call ended; a client's cancel counts as CANCELLED. */
export interface CallObserver {
  onEnd(code: StatusCode, message: string): void;
}

export interface ServerInterceptor {
  /**
   * Runs for every call, raw or typed, before its handler. Throw a StatusError to refuse the call.
   * May return an observer.
   */
  begin?(call: ServerCall): CallObserver | undefined;
  /** Wraps the handler of a typed method, once, when it is registered. */
  wrap?(method: MethodInfo, handler: AnyHandler): AnyHandler;
  /** Wraps the handler of every unary method, typed ones too, in its raw form, once, when it is registered. */
  wrapUnary?(method: MethodInfo, handler: RawUnaryHandler): RawUnaryHandler;
  /** The same for streams. */
  wrapStream?(method: MethodInfo, opener: RawStreamOpener): RawStreamOpener;
}

export interface CallOptions {
  readonly metadata?: Metadata;
  readonly signal?: AbortSignal;
  /** From now. Default: no limit, as with Infinity. Of several limits the soonest counts. */
  readonly timeoutMs?: number;
  /** A point in time: a Date, or milliseconds since 1970. */
  readonly deadline?: Date | number;
  /** To hand on a handler's `context.deadlineMs`: on the clock of `channel.nowMs()`. Milliseconds since 1970 do as well. */
  readonly deadlineMs?: number;
  /** Waits for a connection instead of failing with UNAVAILABLE when there is none to be had. */
  readonly waitForReady?: boolean;
  /** How request messages are compressed. */
  readonly encoding?: Encoding;
  readonly maxReceiveMessageBytes?: number;
  readonly maxSendMessageBytes?: number;
  /** Asked with each attempt; instead of the channel's. */
  readonly credentials?: CallCredentials;
  /** Replaces :authority for this call. The connection, and the name that its certificate bears, stay. */
  readonly authority?: string;
  /** For the balancer ring_hash: calls with the same key go to the same endpoint. */
  readonly hashKey?: string;
  /** Called once, when all is over: also for calls that never left. */
  readonly onFinish?: (report: CallReport) => void;
  readonly onHeaders?: (headers: Metadata) => void;
  /** Called before the call settles, also when it fails. */
  readonly onTrailers?: (trailers: Metadata) => void;
}

/**
 * What may come with a call: programs without types also give metadata in any other form that can be sent. Typed clients
 * ask for CallOptions, or else functions written in their place would no longer fit.
 */
export type CallInit = Omit<CallOptions, "metadata"> & { readonly metadata?: MetadataLike };

/**
 * Gives what proves who calls, as `authorization` does, now or later. A StatusError that it throws ends the call; any
 * other failure does so with UNAUTHENTICATED.
 */
export type CallCredentials = (method: MethodInfo) => MetadataLike | Promise<MetadataLike>;

/** How a call went. */
export interface CallReport {
  readonly method: MethodInfo;
  readonly code: StatusCode;
  readonly message: string;
  readonly trailers: Metadata;
  /** Since 1970. */
  readonly startedMs: number;
  readonly durationMs: number;
  /** How often it was sent; 0 when there was no connection. With a retry policy, how often that was tried. */
  readonly attempts: number;
}

export interface WriteOptions {
  /** False sends this message as it is although the call has an encoding. */
  readonly compress?: boolean;
}

/** A stream of replies. Leaving the loop early cancels the call. Iterate once. */
export interface ServerStream<Response> extends AsyncIterable<Response> {
  /** Resolves with the response headers; rejects when the call fails before they came. */
  readonly headers: Promise<Metadata>;
  /** Resolves when the call has ended, however it ended. */
  readonly trailers: Promise<Metadata>;
  cancel(): void;
}

/** A stream of requests with one reply. */
export interface ClientStream<Request, Response> {
  /**
   * Resolves when the message may be followed by another; rejects when the call has failed, and after `end`. Once the
   * server has answered, messages are dropped: `trailers` tells who wants to stop then.
   */
  write(request: Request, options?: WriteOptions): Promise<void>;
  end(): void;
  readonly response: Promise<Response>;
  readonly headers: Promise<Metadata>;
  readonly trailers: Promise<Metadata>;
  cancel(): void;
}

export interface BidiStream<Request, Response> extends ServerStream<Response> {
  /** As on a ClientStream; it also rejects once the replies have been read to their end. */
  write(request: Request, options?: WriteOptions): Promise<void>;
  end(): void;
}

/** The client's form of a method. Of what is loaded at run time it is one function for all kinds. */
export type ClientMethod<Method extends MethodDefinition> = boolean extends Method["requestStream"]
  ? AnyClientMethod
  : KnownClientMethod<Method>;

// biome-ignore lint/suspicious/noExplicitAny: nobody knows the messages before the file is read
export type AnyClientMethod = (...args: any[]) => any;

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

export type Client<Service extends ServiceDefinition> = {
  readonly [Name in keyof Service["methods"]]: ClientMethod<Service["methods"][Name]>;
};

export type ChannelState = "IDLE" | "CONNECTING" | "READY" | "TRANSIENT_FAILURE" | "SHUTDOWN";

/** What a call on the client tells its owner. `onEnd` comes exactly once and last. */
export interface ClientCallListener {
  onHeaders(headers: Metadata): void;
  /** `compressed` tells how it came; the message itself is expanded. */
  onMessage(message: Buffer, start: number, end: number, compressed: boolean): void;
  /** Output fell under its bound after a `write` returned false. */
  onDrain(): void;
  onEnd(code: StatusCode, message: string, trailers: Metadata): void;
}

/** One call on the client, on bytes. Nothing has an effect after `onEnd`. */
export interface ClientCallHandle {
  /** Queues one message; false when the caller should wait for `onDrain`. Bytes must not change afterwards. */
  write(source: Uint8Array, start: number, end: number, options?: WriteOptions): boolean;
  /** `write` and `halfClose` in one frame. What an interceptor returns may lack it. */
  writeLast?(source: Uint8Array, start: number, end: number): void;
  /** Whom it was sent to last, also after its end. */
  readonly peer?: Peer | undefined;
  /** No more messages will be written. */
  halfClose(): void;
  /** Ends the call with CANCELLED, here and at the server. */
  cancel(reason?: string): void;
  /** Stops `onMessage` (and `onEnd`), and in the end the server from sending. */
  pause(): void;
  resume(): void;
}

/** Begins a call. */
export type StartCall = (
  method: MethodInfo,
  options: CallOptions,
  listener: ClientCallListener,
) => ClientCallHandle;

/** Wraps every call of a channel: change options, watch or replace the listener, start again. */
export type ClientInterceptor = (next: StartCall) => StartCall;
