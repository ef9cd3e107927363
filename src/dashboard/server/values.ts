// What the store holds, as the page gets it: texts where it is text, base64 where not, and never more than a limit.

import type { KeyValue } from "../../client/index.ts";
import type { KeyVersion, ValueView } from "../api.ts";
import { keyBytes } from "../key-text.ts";
import { RequestError } from "./request-error.ts";

/** A value that is longer is shown in part, and cannot be edited. */
export const maxValueBytes = 1024 * 1024;

/** All control characters but tab and the ends of lines. */
const CONTROL = /[^\P{Cc}\t\r\n]/u;

export function valueView(value: Uint8Array, maxBytes = maxValueBytes): ValueView {
  const truncated = value.length > maxBytes;
  const facts = { bytes: value.length, truncated };
  const shown = truncated ? value.subarray(0, maxBytes) : value;
  try {
    // With `stream` a character that the limit cuts in two is left out, and is no error.
    const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
    const text = decoder.decode(shown, { stream: truncated });
    // With zero bytes and the like in it, it is no text to read.
    if (!CONTROL.test(text)) return { ...facts, text };
  } catch {
    // Not UTF-8.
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

/** Ids are unsigned 64 bits; the client has them signed or not, as the wire does. */
export function leaseText(id: bigint): string {
  return BigInt.asUintN(64, id).toString(16);
}

/** The key that a request means. */
export function keyOf(text: string, mayBeEmpty = false): Uint8Array {
  const key = keyBytes(text);
  if (key === undefined) {
    throw new RequestError(400, {
      code: "invalid",
      message: "A backslash in a key has to be written as \\\\, and a byte as \\xNN.",
    });
  }
  if (key.length === 0 && !mayBeEmpty) {
    throw new RequestError(400, { code: "invalid", message: "The key is empty." });
  }
  return key;
}
