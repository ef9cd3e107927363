// Converts failures to error responses, with an HTTP status, a code for programs and a message for
// the user.

import { Status } from "../../base/status.ts";
import { type ErrorReason, PortalError } from "../../client/index.ts";
import type { ErrorReply } from "../api.ts";

export class RequestError extends Error {
  override readonly name = "RequestError";
  readonly status: number;
  readonly reply: ErrorReply;

  constructor(status: number, reply: ErrorReply) {
    super(reply.message);
    this.status = status;
    this.reply = reply;
  }
}

const SIGNED_OUT: ReadonlySet<ErrorReason> = new Set<ErrorReason>([
  "userEmpty",
  "invalidAuthToken",
  "authOldRevision",
  "unauthenticated",
]);

/**
 * Converts any error to a RequestError. The details of unexpected errors are withheld from the
 * client.
 */
export function toRequestError(error: unknown): RequestError {
  if (error instanceof RequestError) return error;
  if (error instanceof PortalError) return ofStore(error);
  const { statusCode, message } = error as { statusCode?: number; message?: string };
  if (statusCode !== undefined && statusCode < 500) {
    return new RequestError(statusCode, { code: "invalid", message: message ?? "Bad request." });
  }
  return new RequestError(500, {
    code: "internal",
    message: "The dashboard failed to answer this.",
    hint: "The server's log says more.",
  });
}

function ofStore(error: PortalError): RequestError {
  const { reason, code } = error;
  if (SIGNED_OUT.has(reason)) {
    return new RequestError(401, {
      code: "signed-out",
      message: "You are not signed in, or have been away for too long.",
      hint: "Sign in again.",
    });
  }
  if (reason === "authFailed") {
    return new RequestError(401, { code: "wrong-password", message: "Name or password is wrong." });
  }
  if (reason === "permissionDenied") {
    return new RequestError(403, {
      code: "forbidden",
      message: "Your user may not do this.",
      hint: "A role with the permission has to be granted: portal role grant-permission ...",
    });
  }
  if (reason === "compacted") {
    return new RequestError(410, {
      code: "compacted",
      message: "That revision has been compacted away: the store has forgotten it.",
    });
  }
  if (code === Status.UNAVAILABLE || code === Status.DEADLINE_EXCEEDED) {
    return new RequestError(503, {
      code: "unavailable",
      message: `The store does not answer: ${error.message}`,
      hint: "It may have lost its majority, or be starting. This page tries again by itself.",
    });
  }
  const status = code === Status.NOT_FOUND ? 404 : code === Status.INTERNAL ? 500 : 400;
  return new RequestError(status, { code: reason, message: sentence(error.message) });
}

function sentence(text: string): string {
  const bare = text.replace(/^(?:etcdserver|portal|auth): (?:mvcc: )?/, "");
  return `The store says: ${bare}.`;
}
