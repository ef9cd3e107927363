// A StatusError that also carries metadata: on the server what goes into the trailers, on the client
// the trailers that came.

import {
  Status,
  type StatusCode,
  StatusError,
  type StatusErrorOptions,
} from "../../base/status.ts";
import { Metadata, type MetadataLike } from "./metadata.ts";

export class RpcError extends StatusError {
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

/** Stand in for the trailers of a call that no server began: they carry `notExecuted` past all listeners to its error. */
export class UnsentTrailers extends Metadata {}

/** What a peer is told about an unknown exception. */
export const unexpectedErrorMessage = "internal error";

/**
 * What an exception out of a handler means to the caller. Anything but a StatusError is our own
 * affair and leaves as INTERNAL with a generic text; then `unexpected` is true.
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

/** The words of whatever was thrown. Node gives none of its own when all addresses of a name have failed. */
export function textOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  if (error.message !== "" || !(error instanceof AggregateError)) return error.message;
  return error.errors.map(textOf).join("; ");
}
