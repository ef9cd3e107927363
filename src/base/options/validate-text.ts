// Validates names and keys from user code. A length check alone would also pass an array or a
// Buffer, which could then collide with another caller's string.

import { typeName } from "../encoding/to-bytes.ts";
import { Status, StatusError } from "../status.ts";

/**
 * Throws INVALID_ARGUMENT unless `text` is a well-formed string of 1 to `maxCharacters` characters.
 * `what` is the subject of the error message, such as "A key".
 */
export function validateText(what: string, text: unknown, maxCharacters: number): void {
  const isText = typeof text === "string";
  const length = isText ? text.length : 0;
  if (length >= 1 && length <= maxCharacters && !/\p{Surrogate}/u.test(text as string)) return;
  const state = isText ? `but has ${length}` : `but is ${typeName(text)}`;
  const why = `${what} must be well-formed Unicode text of 1 to ${maxCharacters} characters, ${state}`;
  throw new StatusError(Status.INVALID_ARGUMENT, why, { notExecuted: true });
}
