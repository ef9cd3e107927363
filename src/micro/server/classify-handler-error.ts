// Classifies a StatusError thrown by a handler. An error from one of the handler's own operations
// must not keep its code, because the caller would look for the problem in its request.

import { Status, type StatusCode, type StatusError } from "../../base/status.ts";
import { PortalError } from "../../client/errors.ts";

/**
 * How a handler's error is treated. All classes except "answer" are logged.
 *
 * - "answer": a deliberate response, sent unchanged.
 * - "fault": a failure in the service, sent unchanged.
 * - "missing": an unavailable dependency, sent as UNAVAILABLE.
 * - "mistake": a bug in the service, sent as INTERNAL without details.
 */
export type HandlerErrorClass = "answer" | "fault" | "missing" | "mistake";

/**
 * On an operation that was not executed, these codes mean that a dependency is absent or closed.
 */
const missingCodes: ReadonlySet<StatusCode> = new Set([
  Status.NOT_FOUND,
  Status.UNAVAILABLE,
  Status.CANCELLED,
]);
const mistakeCodes: ReadonlySet<StatusCode> = new Set([
  Status.INVALID_ARGUMENT,
  Status.FAILED_PRECONDITION,
  Status.UNAUTHENTICATED,
  Status.UNKNOWN,
]);

/** These codes are never a deliberate response to a request. */
const faultCodes: ReadonlySet<StatusCode> = new Set([Status.UNKNOWN, Status.DATA_LOSS]);

/** From Portal or etcd, these codes concern the service's own keys, leases and permissions. */
const refusalCodes: ReadonlySet<StatusCode> = new Set([
  Status.INVALID_ARGUMENT,
  Status.FAILED_PRECONDITION,
  Status.NOT_FOUND,
  Status.OUT_OF_RANGE,
  Status.PERMISSION_DENIED,
  Status.UNAUTHENTICATED,
]);

/**
 * Classifies `error`. `isAborted` means that the call was cancelled or timed out, which also aborts
 * its nested operations.
 */
export function classifyHandlerError(error: StatusError, isAborted: boolean): HandlerErrorClass {
  const { code, notExecuted } = error;
  if (isAborted && (code === Status.CANCELLED || code === Status.DEADLINE_EXCEEDED))
    return "answer";
  if (notExecuted && missingCodes.has(code)) return "missing";
  if (notExecuted && mistakeCodes.has(code)) return "mistake";
  if (error instanceof PortalError) return refusalCodes.has(code) ? "mistake" : "fault";
  return faultCodes.has(code) ? "fault" : "answer";
}
