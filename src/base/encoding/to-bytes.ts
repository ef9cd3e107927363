// Converts values from user code to bytes, and rejects other types. `new Uint8Array(value)` would
// accept anything: it turns a string of digits into zeros, and any other string into an empty
// array.

import { types } from "node:util";
import { Status, StatusError } from "../status.ts";

/** A key or a value. Strings are sent as UTF-8. */
export type Bytes = string | Uint8Array;

/** Bytes in any of JavaScript's binary types, or a string, which is encoded as UTF-8. */
export type GivenBytes = string | ArrayBufferView | ArrayBuffer;

/**
 * Returns a Uint8Array over the memory of an ArrayBuffer or a view, without copying. Returns
 * undefined for any other value.
 */
export function viewAsBytes(value: unknown): Uint8Array | undefined {
  if (value instanceof Uint8Array) return value;
  if (ArrayBuffer.isView(value)) {
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  }
  return types.isAnyArrayBuffer(value) ? new Uint8Array(value) : undefined;
}

/**
 * Returns true if `value` is raw bytes. Typed arrays other than Uint8Array count as arrays of
 * numbers.
 */
export function isBytes(value: unknown): boolean {
  return value instanceof Uint8Array || value instanceof DataView || types.isAnyArrayBuffer(value);
}

/**
 * Converts a string or binary value to bytes, which may share memory with `value`. Throws
 * INVALID_ARGUMENT for any other type, and for a string that UTF-8 cannot represent. The message
 * starts with `errorPrefix`, such as "Cannot write ann".
 */
export function toBytes(value: unknown, errorPrefix: string): Uint8Array {
  if (typeof value === "string" && !isWellFormed(value)) {
    const text = `${errorPrefix}: its value contains an unpaired surrogate; use toWellFormed()`;
    throw new StatusError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
  }
  const bytes = typeof value === "string" ? Buffer.from(value) : viewAsBytes(value);
  if (bytes !== undefined) return bytes;
  const text = `${errorPrefix}: its value is ${typeName(value)}; pass a string, or bytes such as a Uint8Array`;
  throw new StatusError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
}

/** Returns false if `text` has an unpaired surrogate, which UTF-8 encoders replace with U+FFFD. */
export function isWellFormed(text: string): boolean {
  // Node 20 has this method, but the ES2023 typings do not.
  return (text as string & { isWellFormed(): boolean }).isWellFormed();
}

/** Describes the type of a value for an error message: "a number", "null", "a Promise". */
export function typeName(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  const name = typeof value === "object" ? (value.constructor?.name ?? "object") : typeof value;
  return `${/^[aeiou]/i.test(name) ? "an" : "a"} ${name}`;
}
