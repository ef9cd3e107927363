// A codec for strings, encoded as UTF-8.

import { isUtf8 } from "node:buffer";
import { asBuffer } from "../../base/bytes.ts";
import { toBytes } from "../../base/encoding/to-bytes.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Codec } from "./codec.ts";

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
