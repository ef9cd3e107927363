// The Codec interface, which converts between messages and bytes, and the codecs for raw bytes and
// text. A call's content type selects the codec on both sides.

import { isUtf8 } from "node:buffer";
import { asBuffer } from "../../base/bytes.ts";
import { toBytes, viewAsBytes } from "../../base/encoding/to-bytes.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { MessageType } from "../../rpc/grpc/types.ts";

/** The protobuf type of a message, if the service's contract specifies one. */
// biome-ignore lint/suspicious/noExplicitAny: generated codecs take their own partial type
export type ProtoType = MessageType<any>;

/** Converts between messages and bytes. A call's content type selects the codec on both sides. */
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

/** A codec that passes bytes through unchanged. */
export const bytesCodec: Codec = {
  contentType: "application/octet-stream",

  /** Returns a copy, because the caller may modify the value while it is being sent. */
  encode(value) {
    const bytes = viewAsBytes(value);
    if (bytes !== undefined) return Buffer.from(bytes);
    const text = `Cannot write a value of type ${typeof value} as application/octet-stream`;
    throw new StatusError(Status.INVALID_ARGUMENT, `${text}: pass bytes, such as a Uint8Array`);
  },

  decode: (bytes) => bytes,
};

/** A codec for strings, encoded as UTF-8. */
export const textCodec: Codec = {
  contentType: "text/plain",

  encode(value) {
    if (typeof value === "string") return toBytes(value, "Cannot write the message as text/plain");
    const text = `Cannot write a value of type ${typeof value} as text/plain: pass a string`;
    throw new StatusError(Status.INVALID_ARGUMENT, text);
  },

  decode(bytes) {
    if (isUtf8(bytes)) return asBuffer(bytes).utf8Slice(0, bytes.length);
    throw new StatusError(
      Status.INVALID_ARGUMENT,
      "Cannot read the message as text: it is not UTF-8",
    );
  },
};
