// Converts keys and values between strings and bytes. Strings are encoded as UTF-8.

import { type Bytes, typeName, viewAsBytes } from "../base/encoding/to-bytes.ts";
import { invalidArgument } from "./errors.ts";

export type { Bytes };

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * Returns a copy of `input` as bytes. The copy lets the caller reuse its buffer while the request
 * is queued or retried.
 *
 * Throws if `input` is neither a string nor bytes, because the protobuf encoder would silently send
 * an empty value.
 */
export function toBytes(input: Bytes): Uint8Array {
  if (typeof input === "string") return encoder.encode(input);
  const bytes = viewAsBytes(input);
  if (bytes !== undefined) return new Uint8Array(bytes);
  const text = `Cannot use ${typeName(input)} as a key or a value: pass a string, or bytes such as a Uint8Array`;
  throw invalidArgument(text);
}

/** Decodes `bytes` as UTF-8. Invalid sequences become U+FFFD. */
export function toText(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}

export function concatBytes(left: Uint8Array, right: Uint8Array): Uint8Array {
  const joined = new Uint8Array(left.length + right.length);
  joined.set(left);
  joined.set(right, left.length);
  return joined;
}
