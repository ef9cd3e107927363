// Converts keys and values between strings and bytes. Strings are encoded as UTF-8.

import { isUtf8 } from "node:buffer";
import { type Bytes, isWellFormed, typeName, viewAsBytes } from "../base/encoding/to-bytes.ts";
import { invalidArgument } from "./errors.ts";

export type { Bytes };

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/**
 * Returns a copy of `input` as bytes. The copy lets the caller reuse its buffer while the request
 * is queued or retried.
 *
 * Throws if `input` is neither a string nor bytes, because the protobuf encoder would silently send
 * an empty value. Also throws for an unpaired surrogate, because different keys would become equal.
 */
export function toBytes(input: Bytes): Uint8Array {
  if (typeof input === "string") {
    if (isWellFormed(input)) return encodeShortAscii(input) ?? encoder.encode(input);
    throw invalidArgument(
      "Cannot use a string with an unpaired surrogate as a key or a value: use toWellFormed(), or pass bytes",
    );
  }
  const bytes = viewAsBytes(input);
  if (bytes !== undefined) return new Uint8Array(bytes);
  const text = `Cannot use ${typeName(input)} as a key or a value: pass a string, or bytes such as a Uint8Array`;
  throw invalidArgument(text);
}

/**
 * Like `toBytes`, for bytes that are only sent. They may lie in Node's shared pool, which is several
 * times cheaper than memory of their own.
 */
export function toRequestBytes(input: Bytes): Uint8Array {
  return typeof input === "string" && isWellFormed(input) ? Buffer.from(input) : toBytes(input);
}

/** V8 keeps arrays of up to 64 bytes on its heap, whereas TextEncoder always allocates outside it. */
function encodeShortAscii(text: string): Uint8Array | undefined {
  if (text.length > 64) return undefined;
  const bytes = new Uint8Array(text.length);
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at);
    if (code > 0x7f) return undefined;
    bytes[at] = code;
  }
  return bytes;
}

/** Decodes `bytes` as UTF-8. A leading U+FEFF is kept, and invalid sequences become U+FFFD. */
export function toText(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}

/**
 * Parses `bytes` as JSON, which may start with a byte order mark if it came from a file. Throws a
 * `SyntaxError` if they are not UTF-8 or not JSON.
 */
export function parseJson(bytes: Uint8Array): unknown {
  if (!isUtf8(bytes)) throw new SyntaxError("Cannot read the value as JSON: it is not UTF-8");
  return JSON.parse(toText(bytes).replace(/^\uFEFF/, ""));
}

export function concatBytes(left: Uint8Array, right: Uint8Array): Uint8Array {
  const joined = new Uint8Array(left.length + right.length);
  joined.set(left);
  joined.set(right, left.length);
  return joined;
}
