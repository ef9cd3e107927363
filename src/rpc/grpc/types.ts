// The public types that gRPC clients and servers share: services, methods, messages and peers.

import type { FileInit } from "../../wire/file-descriptors.ts";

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

/** A service as described by generated code, such as `KVDefinition`. */
export interface ServiceDefinition {
  readonly fullName: string;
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

export interface MethodInfo {
  /** The method's path, in the form "/package.Service/Method". */
  readonly path: string;
  readonly service: string;
  readonly name: string;
  readonly kind: MethodKind;
}

export interface Peer {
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
