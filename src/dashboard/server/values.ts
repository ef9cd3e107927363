// Converts keys, values and lease ids between the store's form and the page's. Values are sent as
// text where possible and as base64 otherwise, up to a size limit.

import { z } from "zod";
import type { KeyValue } from "../../client/index.ts";
import { keyBytes } from "../../operations/key-files/key-text.ts";
import type { Secrets } from "../../operations/key-files/secret-keys.ts";
import type { KeyVersion, ShownValue, ValueView } from "../api.ts";
import { maxShownValueBytes } from "../limits.ts";
import { viewOfValue } from "../value-view.ts";
import { invalidRequest } from "./request-error.ts";

/** A key in a request, before `keyOf` decodes it. */
export const keySchema = z
  .string()
  .max(64 * 1024, "it is too long for the dashboard, so use the command line");

export function valueView(value: Uint8Array, maxBytes: number): ValueView {
  return viewOfValue(value, (bytes) => Buffer.from(bytes).toString("base64"), maxBytes);
}

/** Returns the value of `kv`, or only its size if the key is a secret. */
export function shownValue(kv: KeyValue, maxBytes: number, secrets: Secrets): ShownValue {
  if (secrets.has(kv.key)) return { bytes: kv.value.length, masked: true };
  return valueView(kv.value, maxBytes);
}

export function keyVersion(
  kv: KeyValue,
  secrets: Secrets,
  maxBytes = maxShownValueBytes,
): KeyVersion {
  return {
    createRevision: kv.createRevision,
    modRevision: kv.modRevision,
    version: kv.version,
    ...(kv.lease !== 0n && { lease: leaseText(kv.lease) }),
    value: shownValue(kv, maxBytes, secrets),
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
    throw invalidRequest(
      "Invalid escape in the key. Write a backslash as \\\\ and a byte as \\xNN.",
    );
  }
  if (key.length === 0 && !mayBeEmpty) {
    throw invalidRequest("The key is empty.");
  }
  return key;
}
