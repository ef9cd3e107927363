// Parses an argument that spells a key as `ls`, `du`, `audit` and `cluster top` print it.

import { UsageError } from "../../base/operation-error.ts";
import { keyBytes } from "../../operations/key-files/key-text.ts";

/** Throws a UsageError, which mentions `name`, for an invalid escape sequence. */
export function parseKeyText(name: string, text: string): Uint8Array {
  const bytes = keyBytes(text);
  if (bytes) return bytes;
  const hint = "write a backslash as \\\\ and a byte as \\xNN";
  throw new UsageError(`the ${name} has an invalid escape sequence`, hint);
}
