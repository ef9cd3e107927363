// Errors for incorrect use of the toolkit. They are marked `notExecuted`, which lets a server
// distinguish its own bugs from errors that a handler throws on purpose. The server logs them
// instead of blaming the caller.

import { Status, StatusError } from "../base/status.ts";

export function usageError(text: string): StatusError {
  return new StatusError(Status.INVALID_ARGUMENT, text, { notExecuted: true });
}

/** Returns a StatusError marked as `notExecuted`. Other errors are returned unchanged. */
export function asUsageError(error: unknown): unknown {
  if (!(error instanceof StatusError) || error.notExecuted) return error;
  return new StatusError(error.code, error.message, { cause: error, notExecuted: true });
}
