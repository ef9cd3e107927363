// Converts keys, values and lease ids between the store's form and the page's. Values are sent as
// text where possible and as base64 otherwise, up to a size limit.

import type { KeyValue } from "../../client/index.ts";
import type { KeyVersion, ValueView } from "../api.ts";
import { keyBytes } from "../key-text.ts";
import { RequestError } from "./request-error.ts";

/** Longer values are truncated and cannot be edited. */
export const maxValueBytes = 1024 * 1024;

/** Matches any control character except tab, CR and LF. */
const controlCharacter = /[^\P{Cc}\t\r\n]/u;

export function valueView(value: Uint8Array, maxBytes = maxValueBytes): ValueView {
  const truncated = value.length > maxBytes;
  const facts = { bytes: value.length, truncated };
  const shown = truncated ? value.subarray(0, maxBytes) : value;
  try {
    // With `stream`, a character that the limit cuts in half is dropped instead of causing an
    // error.
    const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
    const text = decoder.decode(shown, { stream: truncated });
    // Treat a value with NUL or other control characters as binary.
    if (!controlCharacter.test(text)) return { ...facts, text };
  } catch {
    // The value is not valid UTF-8, so fall back to base64.
  }
  return { ...facts, base64: Buffer.from(shown).toString("base64") };
}

export function keyVersion(kv: KeyValue, maxBytes = maxValueBytes): KeyVersion {
  return {
    createRevision: kv.createRevision,
    modRevision: kv.modRevision,
    version: kv.version,
    ...(kv.lease !== 0n && { lease: leaseText(kv.lease) }),
    value: valueView(kv.value, maxBytes),
  };
}

/**
 * Formats a lease id as unsigned 64-bit hexadecimal. The client may return the id as a signed
 * number.
 */
export function leaseText(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16);
}

/**
 * Decodes a key from a request. Throws a 400 error if it is malformed, or if it is empty and
 * `mayBeEmpty` is false.
 */
export function keyOf(text: string, mayBeEmpty = false): Uint8Array {
  const key = keyBytes(text);
  if (key === undefined) {
    throw new RequestError(400, {
      code: "invalid",
      message: "Invalid escape in the key. Write a backslash as \\\\ and a byte as \\xNN.",
    });
  }
  if (key.length === 0 && !mayBeEmpty) {
    throw new RequestError(400, { code: "invalid", message: "The key is empty." });
  }
  return key;
}
