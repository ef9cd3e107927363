// Names and keys as programs hand them over. An array or a Buffer has a length, too, and ends up among the texts of others.

import { typeName } from "../encoding/to-bytes.ts";
import { Status, StatusError } from "../status.ts";

/** Throws INVALID_ARGUMENT unless `text` is Unicode text of 1 to `maxCharacters`; `what` says what it is, as in "A key". */
export function validateText(what: string, text: unknown, maxCharacters: number): void {
  const isText = typeof text === "string";
  const length = isText ? text.length : 0;
  if (length >= 1 && length <= maxCharacters && !/\p{Surrogate}/u.test(text as string)) return;
  const state = isText ? `this one has ${length}` : `this is ${typeName(text)}`;
  const why = `${what} is Unicode text of 1 to ${maxCharacters} characters, ${state}`;
  throw new StatusError(Status.INVALID_ARGUMENT, why, { notExecuted: true });
}
