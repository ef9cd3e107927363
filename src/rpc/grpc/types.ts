// The public types that gRPC clients and servers share: services, methods, messages and peers.

import type { FileInit } from "../../wire/file-descriptors.ts";

/** Whether the requests, the responses, both or neither are streamed. */
export type MethodKind = "unary" | "client-stream" | "server-stream" | "bidi";

/** The compression of messages. "identity" means none. */
export type Encoding = "identity" | "gzip" | "deflate";

/** A generated message codec. `decode` throws on malformed input. */
export interface MessageType<Message> {
  /** Serializes a complete message, and returns a writer that holds the result. */
  encode(message: Message): {
    /** Returns the serialized bytes. */
    finish(): Uint8Array;
  };
  /** Parses a serialized message. */
  decode(bytes: Uint8Array): Message;
  /** Creates a complete message, with default values for the omitted fields. */
  // biome-ignore lint/suspicious/noExplicitAny: generated codecs take their own deep partial type
  fromPartial(partial: any): Message;
}

/** One method of a `ServiceDefinition`, with the codecs of its messages. */
export interface MethodDefinition {
  /** The method's name as in the .proto file, such as "SayHello". */
  readonly name: string;
  /** The codec of the request messages. */
  // biome-ignore lint/suspicious/noExplicitAny: the message type is inferred from the definition
  readonly requestType: MessageType<any>;
  /** True if the client sends a stream of messages. */
  readonly requestStream: boolean;
  /** The codec of the response messages. */
  // biome-ignore lint/suspicious/noExplicitAny: the message type is inferred from the definition
  readonly responseType: MessageType<any>;
  /** True if the server sends a stream of messages. */
  readonly responseStream: boolean;
}

/** A service as described by generated code, such as `KVDefinition`. */
export interface ServiceDefinition {
  /** The service's name with its package, such as "shop.Orders". */
  readonly fullName: string;
  /** The methods, keyed by the names of their handlers and client functions. */
  readonly methods: Readonly<Record<string, MethodDefinition>>;
  /**
   * Returns the descriptors of the service's file and its imports, for reflection. Code from
   * ts-proto does not provide them.
   */
  readonly files?: () => readonly FileInit[];
}

/** The message type that a codec decodes. */
export type MessageOf<Type> = Type extends { decode(bytes: Uint8Array): infer Message }
  ? Message
  : never;

/** The type accepted for an outgoing message. Omitted fields take their default values. */
export type MessageInit<Type> = Type extends { fromPartial(partial: infer Partial): unknown }
  ? Partial
  : never;

/** Identifies a method to interceptors, credentials and balancers. */
export interface MethodInfo {
  /** The method's path, in the form "/package.Service/Method". */
  readonly path: string;
  /** The service's name with its package, such as "shop.Orders". */
  readonly service: string;
  /** The method's name as in the .proto file, such as "SayHello". */
  readonly name: string;
  /** Whether the requests, the responses, both or neither are streamed. */
  readonly kind: MethodKind;
}

/** The other end of a call's connection. */
export interface Peer {
  /** The remote address as "address:port", or "unix:" for a Unix socket. */
  readonly address: string;
  /** The address of the local end of the connection. */
  readonly localAddress?: string;
  /** True when the connection is encrypted. */
  readonly secure: boolean;
  /**
   * The peer's certificate as returned by node:tls. Undefined without TLS or if the peer sent none.
   */
  readonly certificate: unknown;
}
