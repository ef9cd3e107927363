// The final status of a call, as an object and as an error, and the conversions between the two.

import { Status } from "./constants.ts";
import type { Metadata } from "./metadata.ts";

/** The outcome of a finished call. */
export interface StatusObject {
  /** The gRPC status code, which is OK after a success. */
  code: Status;
  /** The text that accompanies the status code. */
  details: string;
  /** The metadata that the server sends at the end of the call. */
  metadata: Metadata;
}

/** A status whose trailers may be omitted. */
export interface PartialStatusObject extends Omit<StatusObject, "metadata"> {
  /** The metadata that the server sends at the end of the call. */
  metadata?: Metadata | null | undefined;
}

/** The error with which a client call fails. */
export type ServiceError = StatusObject & Error;
/** An error with which a handler ends a call. Without a `code`, the client gets UNKNOWN. */
export type ServerErrorResponse = Partial<StatusObject> & Error;

/**
 * Creates the error that a client receives. The stack names the method instead of the call site,
 * because capturing the caller's stack would double the cost of every call.
 */
export function serviceError(status: StatusObject, path: string): ServiceError {
  const error = new Error(`${status.code} ${Status[status.code]}: ${status.details}`);
  error.stack += `\nfor a call of ${path}`;
  return Object.assign(error, status);
}

/**
 * Converts a handler's error to the status sent to the client. `details` is used only if the error
 * also has an integer code.
 */
export function statusOfFailure(
  error: Partial<ServerErrorResponse>,
  trailers?: Metadata,
): PartialStatusObject {
  const { code, details, message = typeof error === "string" ? error : "Unknown Error" } = error;
  const metadata = trailers ?? error.metadata ?? null;
  if (!Number.isInteger(code)) return { code: Status.UNKNOWN, details: message, metadata };
  return {
    code: code as Status,
    details: typeof details === "string" ? details : message,
    metadata,
  };
}

export function messageOf(error: unknown): string {
  return (error as Error | undefined)?.message ?? String(error);
}
