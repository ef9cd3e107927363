// Maps failures to an HTTP status and a body such as `{"code": "not_found", "message": ...}`. The
// code names are those of the Connect protocol, so Connect clients understand them.

import { tryParseJson } from "../../../base/encoding/try-parse-json.ts";
import { Status, type StatusCode, StatusError } from "../../../base/status.ts";
import { codeOfHttpStatus } from "../../../rpc/grpc/status-text.ts";
import { findHeader } from "../../../rpc/http2/header-rules.ts";
import type { CallFailure } from "../transport.ts";

const forms: readonly (readonly [code: StatusCode, name: string, httpStatus: number])[] = [
  [Status.CANCELLED, "canceled", 499],
  [Status.UNKNOWN, "unknown", 500],
  [Status.INVALID_ARGUMENT, "invalid_argument", 400],
  [Status.DEADLINE_EXCEEDED, "deadline_exceeded", 504],
  [Status.NOT_FOUND, "not_found", 404],
  [Status.ALREADY_EXISTS, "already_exists", 409],
  [Status.PERMISSION_DENIED, "permission_denied", 403],
  [Status.RESOURCE_EXHAUSTED, "resource_exhausted", 429],
  [Status.FAILED_PRECONDITION, "failed_precondition", 400],
  [Status.ABORTED, "aborted", 409],
  [Status.OUT_OF_RANGE, "out_of_range", 400],
  [Status.UNIMPLEMENTED, "unimplemented", 404],
  [Status.INTERNAL, "internal", 500],
  [Status.UNAVAILABLE, "unavailable", 503],
  [Status.DATA_LOSS, "data_loss", 500],
  [Status.UNAUTHENTICATED, "unauthenticated", 401],
];

export function httpStatusOf(code: StatusCode): number {
  return forms.find((form) => form[0] === code)?.[2] ?? 500;
}

/** Returns the JSON form of a failure. */
export function failureJson({ code, message }: CallFailure): {
  readonly code: string;
  readonly message: string;
} {
  return { code: forms.find((form) => form[0] === code)?.[1] ?? "unknown", message };
}

export function failureBody(failure: CallFailure): Buffer {
  return Buffer.from(`${JSON.stringify(failureJson(failure))}\n`);
}

/** Parses the JSON form of a failure. Returns undefined for any other value. */
export function errorOfJson(value: unknown): StatusError | undefined {
  const { code, message } = (value ?? {}) as {
    readonly code?: unknown;
    readonly message?: unknown;
  };
  const form = forms.find(([, name]) => name === code);
  if (form === undefined) return undefined;
  return new StatusError(form[0], typeof message === "string" ? message : "");
}

/**
 * go-micro refuses this transport's requests with the status 200. Its reply repeats the request's
 * headers, including a reserved one that no handler of the toolkit can set. If the request ends first,
 * go-micro replies without a body or a content type. Another server may mean that as a success, so it
 * counts only for an endpoint that is named like a Go method.
 */
export function isGoMicroRefusal(
  endpoint: string,
  headers: readonly string[],
  body: Buffer,
): boolean {
  const has = (name: string) => findHeader(headers, name) !== undefined;
  if (has("micro-error")) return has("connect-protocol-version");
  return body.length === 0 && !has("content-type") && /^[A-Z]\w*\.[A-Z]\w*$/.test(endpoint);
}

export function unregisteredGoMicro(): StatusError {
  const text =
    "the server answered like a go-micro service that did not run the call: find it through its registry instead of its address";
  return new StatusError(Status.UNIMPLEMENTED, text);
}

/**
 * Converts a non-200 response to an error. The response may come from a proxy instead of the
 * service.
 */
export function errorOfReply(httpStatus: number, body: Buffer): StatusError {
  const known = errorOfJson(tryParseJson(body.toString()));
  if (known !== undefined) return known;
  if (httpStatus === 413) {
    return new StatusError(
      Status.RESOURCE_EXHAUSTED,
      "the server rejected the message as too large",
    );
  }
  const text = `the server answered with HTTP status ${httpStatus}`;
  return new StatusError(codeOfHttpStatus(httpStatus), text);
}
