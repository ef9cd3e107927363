// How calls travel between two processes. A transport knows services and endpoints by name only, moves bodies as
// bytes, and tells failures as StatusErrors; which node is called, and what the bytes mean, is for others.

import type { StatusCode } from "../../base/status.ts";

/** Lower-case names; values of printable ASCII. */
export type Headers = Readonly<Record<string, string>>;

/** "unary" is one message each way; a stream is any number of them, each way and at any time. */
export type EndpointKind = "unary" | "stream";

/** What is said before the first message. */
export interface CallHead {
  readonly service: string;
  readonly endpoint: string;
  /** Of the bodies, in both directions. */
  readonly contentType: string;
  readonly headers: Headers;
  /** What is left of the caller's time when the call is sent, as seen by the receiver; Infinity without a limit. */
  readonly timeoutMs: number;
}

export interface Reply {
  readonly headers: Headers;
  readonly body: Uint8Array;
}

/** One end of a streaming call. Bodies stay as they are until they are sent. */
export interface Socket {
  /** Resolves when another one may follow; rejects with a StatusError once the call has ended. */
  send(body: Uint8Array): Promise<void>;
  /** Nothing more will be sent from this end. */
  end(): void;
  /**
   * What the other end sends; iterate once. Ends when it will send no more, throws a StatusError when the call has failed. When
   * the caller leaves the loop early, the call is cancelled; a handler that does so may still answer, and the rest is dropped.
   * At most a bounded number of bytes waits here: the sender is slowed down.
   */
  readonly messages: AsyncIterable<Uint8Array>;
  cancel(): void;
}

export interface CallFailure {
  readonly code: StatusCode;
  readonly message: string;
}

export interface CallOptions {
  readonly signal?: AbortSignal;
}

/**
 * Connections to one address, made when needed, shared by all calls and made again when lost. Failures are StatusErrors;
 * `wasNotExecuted` of the transport tells whether the other end may have acted.
 */
export interface Connection {
  call(head: CallHead, body: Uint8Array, options?: CallOptions): Promise<Reply>;
  open(head: CallHead, options?: CallOptions): Socket;
  /** Calls under way get `graceMs` (default 0), then fail with CANCELLED. */
  close(graceMs?: number): Promise<void>;
}

/** What a server sees of a caller. */
export interface CallContext {
  /** Aborts when the caller gave up, its time is over, or the connection is lost. */
  readonly signal: AbortSignal;
  /** "127.0.0.1:51234"; "memory" within a process. */
  readonly peer: string;
}

/** What a listener hands its calls to. A StatusError that is thrown goes to the caller; anything else as INTERNAL "internal error". */
export interface CallHandler {
  /** It takes no more calls for now: the caller is told that nobody has begun them, and may ask another node. */
  readonly isFull?: boolean;
  /** Undefined: there is no such endpoint; the caller gets UNIMPLEMENTED. */
  kindOf(service: string, endpoint: string): EndpointKind | undefined;
  call(head: CallHead, body: Uint8Array, context: CallContext): Promise<Reply>;
  /** The call ends well when the promise resolves. */
  open(head: CallHead, socket: Socket, context: CallContext): Promise<void>;
}

/** PEM texts, as for node:tls. A listener that has a `ca` lets in only who shows a certificate of it. */
export interface TransportTls {
  readonly ca?: string | Buffer;
  readonly cert?: string | Buffer;
  readonly key?: string | Buffer;
  readonly rejectUnauthorized?: boolean;
  readonly servername?: string;
}

export interface DialOptions {
  readonly tls?: TransportTls;
  /** For one attempt to connect. Default 5,000. */
  readonly connectTimeoutMs?: number;
  /** Of one reply or message that comes back. Default 4 MiB; over it RESOURCE_EXHAUSTED. */
  readonly messageBytesMax?: number;
}

export interface ListenOptions {
  readonly tls?: TransportTls;
  /** Of one request or message that comes in. Default 4 MiB; over it RESOURCE_EXHAUSTED. */
  readonly messageBytesMax?: number;
  /**
   * Whether the address belongs to this process alone, instead of being shared among the workers of `node:cluster`.
   * Default: true for port 0, otherwise false.
   */
  readonly exclusive?: boolean;
}

export interface TransportListener {
  /** "host:port" with the real port. */
  readonly address: string;
  /** Takes no new calls; those under way get `graceMs`, then are cancelled. */
  close(graceMs?: number): Promise<void>;
}

export interface Transport {
  /** "memory", "http", "grpc", "tcp": nodes say in their metadata (`transport`) which one reaches them. */
  readonly name: string;
  /** Connects with the first call. */
  dial(address: string, options?: DialOptions): Connection;
  /** `address` is "host:port"; port 0 takes a free one. */
  listen(
    address: string,
    handler: CallHandler,
    options?: ListenOptions,
  ): Promise<TransportListener>;
  /** True when it is certain that the other end has not begun to act on the call that failed so. */
  wasNotExecuted(error: unknown): boolean;
}
