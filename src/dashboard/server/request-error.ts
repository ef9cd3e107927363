// Converts failures to error responses, with an HTTP status, a code for programs and a message for
// the user.

import type { z } from "zod";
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

const signedOutReasons: ReadonlySet<ErrorReason> = new Set<ErrorReason>([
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
  if (error instanceof PortalError) return fromStoreError(error);
  const { statusCode, message } = error as { statusCode?: number; message?: string };
  if (statusCode !== undefined && statusCode < 500) {
    return new RequestError(statusCode, { code: "invalid", message: message ?? "Bad request." });
  }
  return new RequestError(500, {
    code: "internal",
    message: "The dashboard server encountered an internal error.",
    hint: "See the server's log for details.",
  });
}

function fromStoreError(error: PortalError): RequestError {
  const { reason, code } = error;
  if (signedOutReasons.has(reason)) {
    return new RequestError(401, {
      code: "signed-out",
      message: "You are not signed in, or your session has expired.",
      hint: "Sign in again.",
    });
  }
  if (reason === "authFailed") {
    return new RequestError(401, {
      code: "wrong-password",
      message: "Incorrect user name or password.",
    });
  }
  if (reason === "permissionDenied") {
    return new RequestError(403, {
      code: "forbidden",
      message: "You do not have permission to do this.",
      hint: "An administrator can grant it with: portal role grant-permission ...",
    });
  }
  if (reason === "compacted") {
    return new RequestError(410, {
      code: "compacted",
      message: "That revision has been compacted and is no longer available.",
    });
  }
  if (code === Status.UNAVAILABLE || code === Status.DEADLINE_EXCEEDED) {
    return new RequestError(503, {
      code: "unavailable",
      message: `The store is unavailable: ${error.message}`,
      hint: "It may have lost quorum or still be starting. This page will retry automatically.",
    });
  }
  const status = code === Status.NOT_FOUND ? 404 : code === Status.INTERNAL ? 500 : 400;
  return new RequestError(status, { code: reason, message: storeErrorMessage(error.message) });
}

function storeErrorMessage(text: string): string {
  const bare = text.replace(/^(?:etcdserver|portal|auth): (?:mvcc: )?/, "");
  return `The store returned an error: ${bare}.`;
}

/** Validates request input. Invalid input causes a 400 error that names the field. */
export function parseInput<Schema extends z.ZodType>(
  schema: Schema,
  input: unknown,
): z.output<Schema> {
  const result = schema.safeParse(input ?? {});
  if (result.success) return result.data;
  const [issue] = result.error.issues;
  const where = issue?.path.join(".") ?? "";
  throw invalidRequest(
    `${where === "" ? "The request" : `"${where}"`} is invalid: ${issue?.message}`,
  );
}

export function invalidRequest(message: string, hint?: string): RequestError {
  return new RequestError(400, { code: "invalid", message, ...(hint && { hint }) });
}
