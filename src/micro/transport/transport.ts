// The Transport interface, which carries calls between processes. A transport identifies services
// and endpoints by name, treats bodies as bytes and reports failures as StatusErrors. Node
// selection and encoding happen in other layers.

import type { StatusCode } from "../../base/status.ts";

/** Headers with lower-case names and printable ASCII values. */
export type Headers = Readonly<Record<string, string>>;

/**
 * A unary call has one message in each direction. A stream has any number, in both directions at
 * any time.
 */
export type EndpointKind = "unary" | "stream";

/** The metadata that is sent before a call's first message. */
export interface CallHead {
  /** The name of the called service, such as "greeter". */
  readonly service: string;
  /** The name of the called endpoint, such as "hello". */
  readonly endpoint: string;
  /** The content type of the bodies, in both directions. */
  readonly contentType: string;
  /** The request headers that the caller sent. */
  readonly headers: Headers;
  /** The caller's remaining time when the call is sent, or Infinity for no limit. */
  readonly timeoutMs: number;
}

/** The response to a unary call, as a transport carries it. */
export interface Reply {
  /** The reply headers that the handler and the middleware have set. */
  readonly headers: Headers;
  /** The encoded payload. */
  readonly body: Uint8Array;
}

/** One side of a streaming call. Do not modify a body until it has been sent. */
export interface Socket {
  /**
   * Sends a message, and resolves when the next one may be sent. Rejects with a StatusError once
   * the call has ended.
   */
  send(body: Uint8Array): Promise<void>;
  /** Signals that this side will send no more messages. */
  end(): void;
  /**
   * The peer's messages, which can be iterated once. Iteration ends when the peer finishes sending,
   * and throws a StatusError if the call fails. A client that leaves the loop early cancels the
   * call. A handler that does so may still reply, and the remaining messages are dropped. The
   * buffer is bounded and applies backpressure to the sender.
   */
  readonly messages: AsyncIterable<Uint8Array>;
  /** Aborts the call in both directions. */
  cancel(): void;
}

export interface CallFailure {
  readonly code: StatusCode;
  readonly message: string;
}

/** Lets the caller cancel a call on a transport's connection. */
export interface CallOptions {
  /** Cancels the call when it aborts, on the server too. */
  readonly signal?: AbortSignal;
}

/**
 * A connection to one address, shared by all calls. It connects on demand and reconnects after a
 * loss. Failures are StatusErrors, and the transport's `wasNotExecuted` reports whether a retry is
 * safe.
 */
export interface Connection {
  /** Sends one request and resolves to its reply. */
  call(head: CallHead, body: Uint8Array, options?: CallOptions): Promise<Reply>;
  /** Starts a streaming call. */
  open(head: CallHead, options?: CallOptions): Socket;
  /**
   * Closes the connection. In-flight calls have `graceMs` (default 0) to finish, and then fail with
   * CANCELLED.
   */
  close(graceMs?: number): Promise<void>;
}

/** The server's information about a caller. */
export interface CallContext {
  /** Aborts when the caller cancels, the deadline passes or the connection is lost. */
  readonly signal: AbortSignal;
  /** The caller's address, such as "127.0.0.1:51234", or "memory" on the memory transport. */
  readonly peer: string;
}

/**
 * Handles a listener's calls. A thrown StatusError is sent to the caller. Any other exception
 * becomes INTERNAL with the message "internal error".
 */
export interface CallHandler {
  /** While true, new calls are refused as not executed, so that callers can try another node. */
  readonly isFull?: boolean;
  /**
   * Returns the endpoint's kind, or undefined if it does not exist. The caller then gets
   * UNIMPLEMENTED.
   */
  kindOf(service: string, endpoint: string): EndpointKind | undefined;
  /** Handles a unary call and resolves to its reply. */
  call(head: CallHead, body: Uint8Array, context: CallContext): Promise<Reply>;
  /** Handles a streaming call, which ends successfully when the promise resolves. */
  open(head: CallHead, socket: Socket, context: CallContext): Promise<void>;
}

/**
 * TLS settings in PEM, as for node:tls. A listener with a `ca` requires clients to present a
 * certificate signed by it.
 */
export interface TransportTls {
  /** The certificate authorities against which the peer's certificate is verified. */
  readonly ca?: string | Buffer;
  /** The certificate chain that this side presents. */
  readonly cert?: string | Buffer;
  /** The private key of `cert`. */
  readonly key?: string | Buffer;
  /** Whether to refuse a peer whose certificate fails verification. Default true. */
  readonly rejectUnauthorized?: boolean;
  /**
   * The name that a client expects in the server's certificate. Default: the host that it dials.
   */
  readonly servername?: string;
}

/** The TLS settings and limits of outgoing connections. */
export interface DialOptions {
  /** Enables TLS with these certificates. Default: plaintext. */
  readonly tls?: TransportTls;
  /** Timeout for one connection attempt, in milliseconds. Default 5,000. */
  readonly connectTimeoutMs?: number;
  /**
   * Maximum size of a received reply or stream message. A larger one fails with RESOURCE_EXHAUSTED.
   * Default 4 MiB.
   */
  readonly messageBytesMax?: number;
}

/** The TLS settings and limits of a listener. */
export interface ListenOptions {
  /** Enables TLS with these certificates. Default: plaintext. */
  readonly tls?: TransportTls;
  /**
   * Maximum size of a received request or stream message. A larger one fails with
   * RESOURCE_EXHAUSTED. Default 4 MiB.
   */
  readonly messageBytesMax?: number;
  /**
   * Whether the address belongs to this process alone, instead of being shared among the workers of `node:cluster`.
   * Default: true for port 0, otherwise false.
   */
  readonly exclusive?: boolean;
}

/** A bound address on which a transport accepts calls. */
export interface TransportListener {
  /** The bound address, as "host:port". */
  readonly address: string;
  /** Stops accepting calls. In-flight calls have `graceMs` to finish, and are then cancelled. */
  close(graceMs?: number): Promise<void>;
}

/**
 * Carries calls between processes. It treats bodies as bytes and reports failures as StatusErrors.
 */
export interface Transport {
  /**
   * The transport's name, such as "memory", "http", "grpc" or "tcp". Nodes advertise it in their
   * `transport` metadata.
   */
  readonly name: string;
  /** Returns a connection to `address`, which connects on the first call. */
  dial(address: string, options?: DialOptions): Connection;
  /** Listens on `address`, which is "host:port". Port 0 picks a free port. */
  listen(
    address: string,
    handler: CallHandler,
    options?: ListenOptions,
  ): Promise<TransportListener>;
  /** Reports whether `error` proves that the server did not start the call. */
  wasNotExecuted(error: unknown): boolean;
}
