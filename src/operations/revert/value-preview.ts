// Describes a value in one short line that is safe for a terminal.

import { isUtf8 } from "node:buffer";
import { asBuffer, latin1 } from "../../base/bytes.ts";
import { humanBytes } from "../../base/text/human-bytes.ts";
import { excerpt } from "../key-files/byte-string.ts";

/** More than an excerpt shows on either side of its position. */
const windowBytes = 128;

/** Shows the text around the byte at `position`, or only the size of a binary value. */
export function previewOf(value: Uint8Array, position = 0): string {
  if (value.length === 0) return "(empty)";
  if (!isText(value)) return `(binary, ${humanBytes(value.length)})`;
  const start = Math.max(0, position - windowBytes);
  return excerpt(latin1(value.subarray(start, position + windowBytes)), position - start);
}

/** Shows both values at their first difference. */
export function previewOfChange(before: Uint8Array, after: Uint8Array): string {
  let at = 0;
  while (at < before.length && before[at] === after[at]) at++;
  if (at === before.length && at === after.length) return "(same value)";
  return `${previewOf(before, at)} -> ${previewOf(after, at)}`;
}

export function isText(value: Uint8Array): boolean {
  return isUtf8(value) && !asBuffer(value).includes(0);
}
