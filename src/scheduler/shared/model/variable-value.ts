// Decides whether the value of a key can be passed to a program in an environment variable.

import { isUtf8 } from "node:buffer";

/** Linux limits one "NAME=value" string to 128 KiB. This leaves room for the name. */
const maxValueBytes = 131_072 - 256;

/** Returns why `value` cannot be used in an environment variable, or undefined if it can. */
export function findValueProblem(value: Uint8Array): string | undefined {
  if (value.length > maxValueBytes)
    return `has ${value.length} bytes, but the limit is ${maxValueBytes}`;
  if (value.includes(0)) return "contains a zero byte (was it saved as UTF-16?)";
  if (!isUtf8(value)) return "is not UTF-8";
  return undefined;
}
