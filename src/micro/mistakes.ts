// What a program has got wrong in using the toolkit. Such errors are marked as not executed: by that a service tells its
// own mistakes from a handler's answers, logs them, and does not blame its caller.

import { Status, StatusError } from "../base/status.ts";

export function mistake(text: string): StatusError {
  return new StatusError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
}

/** The same error with the mark. */
export function asMistake(error: unknown): unknown {
  if (!(error instanceof StatusError) || error.notExecuted) return error;
  return new StatusError(error.code, error.message, { cause: error, notExecuted: true });
}
