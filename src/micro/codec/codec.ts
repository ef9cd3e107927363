// The Codec interface, which converts between messages and bytes. A call's content type selects the
// codec on both sides.

import type { MessageType } from "../../rpc/grpc/types.ts";

/** The protobuf type of a message, if the service's contract specifies one. */
// biome-ignore lint/suspicious/noExplicitAny: generated codecs take their own partial type
export type ProtoType = MessageType<any>;

export interface Codec {
  /** The content type, such as "application/json", in lower case and without parameters. */
  readonly contentType: string;
  /**
   * Encodes a value into bytes that the caller owns. Throws a StatusError with INVALID_ARGUMENT if
   * it cannot be encoded.
   */
  encode(value: unknown, type?: ProtoType): Uint8Array;
  /**
   * Decodes a value, which may share memory with `bytes`. Throws a StatusError with
   * INVALID_ARGUMENT if they are malformed.
   */
  decode(bytes: Uint8Array, type?: ProtoType): unknown;
}
