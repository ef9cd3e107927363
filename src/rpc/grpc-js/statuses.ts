// How a call ended, as an object and as an error, and the way from either to the other.

import { Status } from "./constants.ts";
import type { Metadata } from "./metadata.ts";

export interface StatusObject {
  code: Status;
  details: string;
  metadata: Metadata;
}

export interface PartialStatusObject extends Omit<StatusObject, "metadata"> {
  metadata?: Metadata | null | undefined;
}

export type ServiceError = StatusObject & Error;
export type ServerErrorResponse = Partial<StatusObject> & Error;

/** What a caller gets. Its stack ends with the method: to note the caller's would cost each call as much as all else. */
export function serviceError(status: StatusObject, path: string): ServiceError {
  const error = new Error(`${status.code} ${Status[status.code]}: ${status.details}`);
  error.stack += `\nfor a call of ${path}`;
  return Object.assign(error, status);
}

/** What a handler's error tells the caller. `details` count only beside a code. */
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
