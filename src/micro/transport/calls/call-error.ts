// The call errors shared by all transports. The `notExecuted` flag means that the server certainly
// did not start the call, so it is safe to retry on another node.

import { Status, StatusError } from "../../../base/status.ts";
import { statusOfError } from "../../../rpc/grpc/rpc-error.ts";
import type { CallFailure } from "../transport.ts";

/**
 * Returns an UNAVAILABLE error for a call that was not executed. Cancellations and timeouts never
 * use it, because they must not be retried.
 */
export function notExecutedError(message: string, cause?: unknown): StatusError {
  return new StatusError(Status.UNAVAILABLE, message, { cause, notExecuted: true });
}

export function wasNotExecuted(error: unknown): boolean {
  return error instanceof StatusError && error.notExecuted && error.code === Status.UNAVAILABLE;
}

/**
 * Clears the `notExecuted` flag. The step that failed may not have run, but the call as a whole may
 * have had an effect.
 */
export function asPossiblyExecuted<Failure>(error: Failure): Failure | StatusError {
  if (!(error instanceof StatusError && error.notExecuted)) return error;
  return new StatusError(error.code, error.message, { cause: error });
}

/** Converts a handler's exception to the failure that its caller receives. */
export function failureOf(error: unknown): CallFailure {
  const { code, message } = statusOfError(error);
  return { code, message };
}

export function cancelledError(cause?: unknown): StatusError {
  return new StatusError(Status.CANCELLED, "the call was cancelled", { cause });
}

export function deadlineError(): StatusError {
  return new StatusError(Status.DEADLINE_EXCEEDED, "the call's deadline was exceeded");
}

export function tooLongError(maxBytes: number): StatusError {
  const text = `the message is longer than ${maxBytes} bytes (messageBytesMax)`;
  return new StatusError(Status.RESOURCE_EXHAUSTED, text);
}

export function unknownEndpoint(service: string, endpoint: string): CallFailure {
  const message = `there is no endpoint ${endpoint} in service ${service}`;
  return { code: Status.UNIMPLEMENTED, message };
}

/** Returns the failure for a unary call to a streaming endpoint, or the reverse. */
export function wrongKind(service: string, endpoint: string, isStream: boolean): CallFailure {
  const what = isStream
    ? "is a streaming endpoint: open it as a stream"
    : "is a unary endpoint: call it with one message";
  return { code: Status.UNIMPLEMENTED, message: `${service}/${endpoint} ${what}` };
}
