// Bytes as they are.

import { viewAsBytes } from "../../base/encoding/to-bytes.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Codec } from "./codec.ts";

export const bytesCodec: Codec = {
  contentType: "application/octet-stream",

  /** Copies: the value's owner may change it while the bytes are on their way. */
  encode(value) {
    const bytes = viewAsBytes(value);
    if (bytes !== undefined) return Buffer.from(bytes);
    const text = `Cannot write a value of type ${typeof value} as application/octet-stream`;
    throw new StatusError(Status.INVALID_ARGUMENT, `${text}: it takes bytes, such as a Uint8Array`);
  },

  decode: (bytes) => bytes,
};
