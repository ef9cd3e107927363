// Bytes as programs hand them over. `new Uint8Array(value)` and the like make something of everything: zeros of a text of
// digits, nothing of another one.

import { types } from "node:util";
import { Status, StatusError } from "../status.ts";

/** A key or a value. Strings are sent as UTF-8. */
export type Bytes = string | Uint8Array;

/** Text stands for its UTF-8. */
export type GivenBytes = string | ArrayBufferView | ArrayBuffer;

/** The memory of an ArrayBuffer, or of any view of one, as bytes; undefined for all else. Copies nothing. */
export function viewAsBytes(value: unknown): Uint8Array | undefined {
  if (value instanceof Uint8Array) return value;
  if (ArrayBuffer.isView(value)) {
    return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  }
  return types.isAnyArrayBuffer(value) ? new Uint8Array(value) : undefined;
}

/** Whether a value is bytes and nothing else; arrays of larger numbers are numbers first. */
export function isBytes(value: unknown): boolean {
  return value instanceof Uint8Array || value instanceof DataView || types.isAnyArrayBuffer(value);
}

/**
 * The bytes of what was given, which may still be the giver's own. Throws INVALID_ARGUMENT for what is neither text nor
 * bytes; `errorPrefix` says what for, as in "Cannot write ann".
 */
export function toBytes(value: unknown, errorPrefix: string): Uint8Array {
  const bytes = typeof value === "string" ? Buffer.from(value) : viewAsBytes(value);
  if (bytes !== undefined) return bytes;
  const text = `${errorPrefix}: its value is ${typeName(value)}; give text, or bytes such as a Uint8Array`;
  throw new StatusError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
}

/** For error texts: "a number", "null", "a Promise". */
export function typeName(value: unknown): string {
  if (value === null || value === undefined) return String(value);
  const name = typeof value === "object" ? (value.constructor?.name ?? "object") : typeof value;
  return `${/^[aeiou]/i.test(name) ? "an" : "a"} ${name}`;
}
