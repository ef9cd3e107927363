// Restricts HTTP endpoints to users with the root role while authentication is enabled.

import { StatusError } from "../../../base/status.ts";
import type { CallerSource } from "../auth/callers.ts";
import { type Endpoint, textReply } from "./endpoint.ts";

/**
 * Wraps an endpoint so that it answers 403 unless the `Authorization` header holds the token of a
 * root user.
 */
export function adminEndpoint(
  callers: Pick<CallerSource, "requireRoot">,
  endpoint: Endpoint,
): Endpoint {
  return (request) => {
    const token = request.headers.authorization;
    const headers = token === undefined ? [] : ["authorization", token];
    try {
      callers.requireRoot({
        headers,
        peer: { address: "", secure: request.secure, certificate: undefined },
      });
    } catch (error) {
      if (!(error instanceof StatusError)) throw error;
      return textReply(403, error.message);
    }
    return endpoint(request);
  };
}

export function adminEndpoints(
  callers: Pick<CallerSource, "requireRoot">,
  endpoints: ReadonlyMap<string, Endpoint>,
): ReadonlyMap<string, Endpoint> {
  return new Map(
    [...endpoints].map(([path, endpoint]) => [path, adminEndpoint(callers, endpoint)]),
  );
}
