// Converts any error into an HTTP status and a JSON body with a code, a message and a hint.

import type { FastifyError } from "fastify";
import { Status } from "../../../base/status.ts";
import { PortalError } from "../../../client/index.ts";
import type { ErrorReply } from "../../commands/api/api.ts";
import { ControlError, type ControlErrorCode } from "../../shared/model/control-error.ts";

const statuses: Readonly<Record<ControlErrorCode, number>> = {
  invalid: 400,
  unauthenticated: 401,
  forbidden: 403,
  "not-found": 404,
  exists: 409,
  conflict: 409,
  "too-many": 429,
  internal: 500,
  unavailable: 503,
};

export interface FailedReply {
  readonly status: number;
  readonly body: ErrorReply;
  /** True for an unexpected error, which the caller should log. */
  readonly isBug: boolean;
}

export function errorReply(failure: unknown): FailedReply {
  const error = explainStoreError(failure);
  if (error instanceof ControlError) {
    const { code, message, hint, fields } = error;
    const body = {
      code,
      message,
      ...(hint && { hint }),
      ...(fields.length > 0 && { fields: [...fields] }),
    };
    return { status: statuses[code], body, isBug: false };
  }
  const { statusCode = 500, code, message } = error as Partial<FastifyError>;
  if (statusCode >= 400 && statusCode < 500) {
    return {
      status: statusCode,
      body: describeBadRequest(code ?? "", message ?? ""),
      isBug: false,
    };
  }
  const body = { code: "internal", message: "Internal error in Transfer; see its log for details" };
  return { status: 500, body, isBug: true };
}

/** Describes a request that fastify rejected before it reached a route. */
function describeBadRequest(code: string, message: string): ErrorReply {
  switch (code) {
    case "FST_ERR_CTP_BODY_TOO_LARGE":
      return { code: "invalid", message: "The body is larger than 4 MiB" };
    case "FST_ERR_CTP_INVALID_MEDIA_TYPE":
      return {
        code: "invalid",
        message: "The body is not JSON",
        hint: "Send it with the header Content-Type: application/json.",
      };
    default:
      return { code: "invalid", message };
  }
}

/** Converts a PortalError into a ControlError. Returns any other error unchanged. */
function explainStoreError(error: unknown): unknown {
  if (!(error instanceof PortalError)) return error;
  const [code, hint] = meaning(error);
  return new ControlError(code, error.message, { hint });
}

function meaning({ code, reason }: PortalError): [ControlErrorCode, string] {
  switch (reason) {
    case "userEmpty":
    case "invalidAuthToken":
      return [
        "unauthenticated",
        "sign in, or send an Authorization header with a Bearer token or Basic credentials",
      ];
    case "authFailed":
      return ["unauthenticated", "check the name and the password"];
    case "permissionDenied":
      return [
        "forbidden",
        'the user needs a role that may read and write the keys that begin with "scheduler"',
      ];
    case "noSpace":
      return [
        "unavailable",
        "the store is full: compact and defragment it, raise its quota, or free up disk space; `portal du` shows what fills it",
      ];
    default:
      break;
  }
  if (code === Status.UNAUTHENTICATED) return ["unauthenticated", "sign in again"];
  if (code === Status.UNAVAILABLE || code === Status.DEADLINE_EXCEEDED) {
    return ["unavailable", "try again, or check the store with `portal cluster health`"];
  }
  return ["internal", "check the store with `portal cluster health`"];
}
