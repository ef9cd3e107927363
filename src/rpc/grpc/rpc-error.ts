// RpcError is a StatusError with metadata. A server sends the metadata as trailers, and on a client
// it holds the received trailers.

import {
  Status,
  type StatusCode,
  StatusError,
  type StatusErrorOptions,
} from "../../base/status.ts";
import { LocalTrailers } from "./failure.ts";
import { Metadata, type MetadataLike } from "./metadata.ts";

/** A `StatusError` with metadata, which is sent as the call's trailers. */
export class RpcError extends StatusError {
  /** The trailers that a server sends with this error, or that a client has received. */
  readonly metadata: Metadata;

  constructor(
    code: StatusCode,
    message: string,
    metadata?: MetadataLike,
    options?: StatusErrorOptions,
  ) {
    super(code, message, { notExecuted: metadata instanceof UnsentTrailers, ...options });
    this.metadata = Metadata.from(metadata ?? {});
  }
}

/**
 * Empty trailers that mark a call that no server started to process. They carry that fact through
 * any listeners, so that the resulting RpcError has `notExecuted` set.
 */
export class UnsentTrailers extends LocalTrailers {}

/** The status message that a peer receives for an unexpected exception. */
export const unexpectedErrorMessage = "internal error";

/**
 * Converts an exception to the status that the caller receives. Anything other than a StatusError
 * becomes INTERNAL with a generic message, so that no details leak, and `unexpected` is then true.
 */
export function statusOfError(error: unknown): {
  readonly code: StatusCode;
  readonly message: string;
  readonly metadata: Metadata | undefined;
  readonly unexpected: boolean;
} {
  if (error instanceof StatusError) {
    const metadata = error instanceof RpcError ? error.metadata : undefined;
    return { code: error.code, message: error.message, metadata, unexpected: false };
  }
  return {
    code: Status.INTERNAL,
    message: unexpectedErrorMessage,
    metadata: undefined,
    unexpected: true,
  };
}

/**
 * Returns the message of a thrown value. When all addresses of a host fail, Node throws an
 * AggregateError with an empty message, so the inner messages are joined instead.
 */
export function textOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  if (error.message !== "" || !(error instanceof AggregateError)) return error.message;
  return error.errors.map(textOf).join("; ");
}

/**
 * Some status messages cannot change, because clients compare them. The cause of such a failure is
 * sent in a separate trailer, which other clients ignore.
 */
export const causeTrailer = "portal-cause";

/** Returns the cause that the server sent in the error's trailers, if any. */
export function causeOf(error: unknown): string | undefined {
  return error instanceof RpcError ? error.metadata.get(causeTrailer) : undefined;
}
