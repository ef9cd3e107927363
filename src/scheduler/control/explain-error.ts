// Translates errors from the store into scheduler errors with a remedy.

import { Status } from "../../base/status.ts";
import { PortalError } from "../../client/index.ts";
import { ControlError, type ControlErrorCode } from "./control-error.ts";

/** Converts a PortalError into a ControlError. Returns any other error unchanged. */
export function explainStoreError(error: unknown): unknown {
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
        "the store is full: compact and defragment it, raise its quota, or free up disk space",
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
