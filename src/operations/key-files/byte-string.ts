// An import holds keys and values as strings with one character per byte. Such strings sort like
// the bytes, need a fraction of the memory of a million small arrays, and work in a browser, which
// has no Buffer.

import { keyText } from "./key-text.ts";

/** A string with one character per byte. */
export type ByteString = string;

const encoder = new TextEncoder();
const nonAscii = /[^\0-\x7f]/;
const excerptBytes = 60;
/** Number of bytes that an excerpt shows before the position of interest. */
const contextBytes = 16;
const whitespaceEscapes: Readonly<Record<string, string>> = {
  "\\x09": "\\t",
  "\\x0a": "\\n",
  "\\x0d": "\\r",
};

export function byteStringOf(bytes: Uint8Array): ByteString {
  let result = "";
  for (let at = 0; at < bytes.length; at += 8192) {
    result += Reflect.apply(String.fromCharCode, undefined, bytes.subarray(at, at + 8192));
  }
  return result;
}

export function utf8ByteString(text: string): ByteString {
  return nonAscii.test(text) ? byteStringOf(encoder.encode(text)) : text;
}

/** Returns the bytes as text that is safe to display, with the escapes of `keyText`. */
export function displayText(bytes: ByteString): string {
  if (!/[^ -[\]-~]/.test(bytes)) return bytes;
  return keyText(Uint8Array.from(bytes, (character) => character.charCodeAt(0)));
}

/** Returns one short line of a value for a preview. The line includes the byte at `position`. */
export function excerpt(value: ByteString, position = 0): string {
  const isNearStart = position < excerptBytes - contextBytes;
  const start = isNearStart ? 0 : characterStart(value, position - contextBytes);
  const end = characterStart(value, start + excerptBytes);
  const text = displayText(value.slice(start, end)).replace(
    /\\\\|\\x0[9ad]/g,
    (escaped) => whitespaceEscapes[escaped] ?? escaped,
  );
  return `${start > 0 ? "…" : ""}${text}${end < value.length ? "…" : ""}`;
}

/** Moves a position back to the first byte of its UTF-8 character. */
function characterStart(value: ByteString, position: number): number {
  let at = position;
  while (at > position - 3 && (value.charCodeAt(at) & 0xc0) === 0x80) at--;
  return at;
}
