// Maps a gRPC status to an HTTP status code and a JSON error body.

import { Status, type StatusCode } from "../../../base/status.ts";
import type { HttpReply } from "../../../rpc/http2/http-handler.ts";

export const jsonHeaders = { "content-type": "application/json" } as const;

export function sendStatus(
  reply: HttpReply,
  headers: Readonly<Record<string, string>>,
  code: StatusCode,
  message: string,
  cause?: string,
): void {
  const all =
    code === Status.UNAUTHENTICATED
      ? { ...headers, "www-authenticate": message.replaceAll(/[^\x20-\x7e]/g, "?") }
      : headers;
  reply.send(httpStatusOf(code), { ...all, ...jsonHeaders }, statusJson(code, message, cause));
}

export function statusJson(code: StatusCode, message: string, cause?: string): string {
  return JSON.stringify(message === "" ? { code } : { code, message, cause });
}

/**
 * Returns the JSON body for a request that is refused with this HTTP status before it becomes a
 * gRPC call.
 */
export function refusalJson(httpStatus: number, reason: string): string {
  return statusJson(refusalCodes[httpStatus] ?? Status.INTERNAL, reason.trim());
}

const refusalCodes: Readonly<Record<number, StatusCode>> = {
  400: Status.INVALID_ARGUMENT,
  403: Status.PERMISSION_DENIED,
  408: Status.DEADLINE_EXCEEDED,
  413: Status.RESOURCE_EXHAUSTED,
  417: Status.INVALID_ARGUMENT,
  421: Status.PERMISSION_DENIED,
  431: Status.RESOURCE_EXHAUSTED,
  503: Status.UNAVAILABLE,
};

export function httpStatusOf(code: StatusCode): number {
  return httpStatuses[code] ?? 500;
}

const httpStatuses: Readonly<Record<StatusCode, number>> = {
  [Status.OK]: 200,
  [Status.CANCELLED]: 499,
  [Status.UNKNOWN]: 500,
  [Status.INVALID_ARGUMENT]: 400,
  [Status.DEADLINE_EXCEEDED]: 504,
  [Status.NOT_FOUND]: 404,
  [Status.ALREADY_EXISTS]: 409,
  [Status.PERMISSION_DENIED]: 403,
  [Status.RESOURCE_EXHAUSTED]: 429,
  [Status.FAILED_PRECONDITION]: 400,
  [Status.ABORTED]: 409,
  [Status.OUT_OF_RANGE]: 400,
  [Status.UNIMPLEMENTED]: 501,
  [Status.INTERNAL]: 500,
  [Status.UNAVAILABLE]: 503,
  [Status.DATA_LOSS]: 500,
  [Status.UNAUTHENTICATED]: 401,
};
