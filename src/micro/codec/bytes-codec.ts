// A codec that passes bytes through unchanged.

import { viewAsBytes } from "../../base/encoding/to-bytes.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Codec } from "./codec.ts";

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
