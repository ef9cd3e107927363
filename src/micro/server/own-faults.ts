// Whose fault a StatusError is that comes out of a handler. One that a step of the handler's own ran into must not reach the
// caller with its code: the caller would look for the fault in the request.

import { Status, type StatusCode, type StatusError } from "../../base/status.ts";
import { PortalError } from "../../client/errors.ts";

/**
 * All but an "answer" are the service's own, and logged. A "fault" is told as it is, what is "missing" as UNAVAILABLE, and
 * a "mistake" as INTERNAL without details.
 */
export type Meaning = "answer" | "fault" | "missing" | "mistake";

/** Of steps that nobody began: what the service needs is not there or is closed, or the service has asked in a wrong way. */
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

/** No answers to a request. */
const faultCodes: ReadonlySet<StatusCode> = new Set([Status.UNKNOWN, Status.DATA_LOSS]);

/** From Portal or etcd, these speak of the service's own keys, leases and rights. */
const refusalCodes: ReadonlySet<StatusCode> = new Set([
  Status.INVALID_ARGUMENT,
  Status.FAILED_PRECONDITION,
  Status.NOT_FOUND,
  Status.OUT_OF_RANGE,
  Status.PERMISSION_DENIED,
  Status.UNAUTHENTICATED,
]);

/** `isGivenUp`: the call was cancelled or has run out of time, and its steps with it. */
export function meaningOf(error: StatusError, isGivenUp: boolean): Meaning {
  const { code, notExecuted } = error;
  if (isGivenUp && (code === Status.CANCELLED || code === Status.DEADLINE_EXCEEDED))
    return "answer";
  if (notExecuted && missingCodes.has(code)) return "missing";
  if (notExecuted && mistakeCodes.has(code)) return "mistake";
  if (error instanceof PortalError) return refusalCodes.has(code) ? "mistake" : "fault";
  return faultCodes.has(code) ? "fault" : "answer";
}
