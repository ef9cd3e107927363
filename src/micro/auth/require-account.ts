// Server middleware that authenticates callers and enforces the access rules.

import { Status, StatusError } from "../../base/status.ts";
import type { Middleware } from "../call/middleware.ts";
import type { Auth } from "./auth.ts";

/**
 * Exempt from authentication. It reveals only whether the process is healthy, and health probes
 * have no account.
 */
const healthService = "grpc.health.v1.Health";

/**
 * Returns middleware for a server or gateway that enforces the rules of `auth`. Handlers find the
 * caller in `call.account`, which is undefined for an anonymous caller that a rule admits. Broker
 * messages are not checked, because the broker controls access to publishing.
 */
export function requireAccount({
  auth,
}: {
  /** Verifies the tokens and decides on access. */
  readonly auth: Pick<Auth, "inspect" | "verify">;
}): Middleware {
  return async (call, next) => {
    if (call.side === "subscriber" || call.service === healthService) return next();
    const { authorization } = call.headers;
    const account =
      authorization === undefined ? undefined : await auth.inspect(tokenIn(authorization));
    await auth.verify(account, call);
    call.account = account;
    return next();
  };
}

function tokenIn(authorization: string): string {
  const token = /^bearer +(\S+) *$/i.exec(authorization)?.[1];
  if (token !== undefined) return token;
  const text = 'The "authorization" header has no access token: use the form "Bearer TOKEN"';
  throw new StatusError(Status.UNAUTHENTICATED, text);
}
