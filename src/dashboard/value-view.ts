// Describes a value for display, as text where possible and as base64 otherwise. The server applies
// it to stored values, and the page to files that it is about to upload.

import type { ValueView } from "./api.ts";
import { maxShownValueBytes } from "./limits.ts";

/** Matches any control character except tab, CR and LF. */
const controlCharacter = /[^\P{Cc}\t\r\n]/u;

/** `toBase64` is a parameter because Node and browsers have different encoders. */
export function viewOfValue(
  value: Uint8Array,
  toBase64: (bytes: Uint8Array) => string,
  maxBytes = maxShownValueBytes,
): ValueView {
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
  return { ...facts, base64: toBase64(shown) };
}
