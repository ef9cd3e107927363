// How calls fail, the same on every transport. One mark matters beyond the code: that the other end has certainly not
// begun to act. Whoever sees it may make the same call again, at another node, without doing anything twice.

import { Status, StatusError } from "../../../base/status.ts";
import { statusOfError } from "../../../rpc/grpc/rpc-error.ts";
import type { CallFailure } from "../transport.ts";

/**
 * Always UNAVAILABLE. What the caller itself has ended, by a signal or by its time, is never one, since there is nothing
 * to try again.
 */
export function notExecutedError(message: string, cause?: unknown): StatusError {
  return new StatusError(Status.UNAVAILABLE, message, { cause, notExecuted: true });
}

export function wasNotExecuted(error: unknown): boolean {
  return error instanceof StatusError && error.notExecuted && error.code === Status.UNAVAILABLE;
}

/** The error as the end of a call that may have had an effect, whatever is known of the step that failed. */
export function asBegun<Failure>(error: Failure): Failure | StatusError {
  if (!(error instanceof StatusError && error.notExecuted)) return error;
  return new StatusError(error.code, error.message, { cause: error });
}

/** What a handler's exception means to its caller. */
export function failureOf(error: unknown): CallFailure {
  const { code, message } = statusOfError(error);
  return { code, message };
}

export function cancelledError(cause?: unknown): StatusError {
  return new StatusError(Status.CANCELLED, "the call was cancelled", { cause });
}

export function deadlineError(): StatusError {
  return new StatusError(Status.DEADLINE_EXCEEDED, "the call has run out of time");
}

export function tooLongError(maxBytes: number): StatusError {
  const text = `the message is longer than ${maxBytes} bytes (messageBytesMax)`;
  return new StatusError(Status.RESOURCE_EXHAUSTED, text);
}

export function unknownEndpoint(service: string, endpoint: string): CallFailure {
  const message = `there is no endpoint ${endpoint} in service ${service}`;
  return { code: Status.UNIMPLEMENTED, message };
}

/** For a call that is opened as a stream and is none, or the other way round. */
export function otherKind(service: string, endpoint: string, isStream: boolean): CallFailure {
  const what = isStream ? "is a stream: open it" : "takes one message: call it";
  return { code: Status.UNIMPLEMENTED, message: `${service}/${endpoint} ${what}` };
}
