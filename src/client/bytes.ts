// Keys and values as callers give them: text or bytes. Text is UTF-8.

import { type Bytes, typeName, viewAsBytes } from "../base/encoding/to-bytes.ts";
import { invalidArgument } from "./errors.ts";

export type { Bytes };

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/**
 * The bytes of `input`, copied: a request may be sent later, and again, while its caller fills the buffer anew. Throws for what is
 * neither text nor bytes, of which a message would make an empty value.
 */
export function toBytes(input: Bytes): Uint8Array {
  if (typeof input === "string") return encoder.encode(input);
  const bytes = viewAsBytes(input);
  if (bytes !== undefined) return new Uint8Array(bytes);
  const text = `Cannot use ${typeName(input)} as a key or a value: give text, or bytes such as a Uint8Array`;
  throw invalidArgument(text);
}

/** `bytes` as UTF-8; what is not UTF-8 becomes U+FFFD. */
export function toText(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}

export function concatBytes(left: Uint8Array, right: Uint8Array): Uint8Array {
  const joined = new Uint8Array(left.length + right.length);
  joined.set(left);
  joined.set(right, left.length);
  return joined;
}
