// Restricts HTTP endpoints to users with the root role while authentication is enabled.

import { StatusError } from "../../../base/status.ts";
import { type Page, textReply } from "../http/endpoint.ts";
import type { CallerSource } from "./callers.ts";

/**
 * Wraps an endpoint so that it answers 403 unless the `Authorization` header holds the token of a
 * root user.
 */
export function adminPage(callers: Pick<CallerSource, "admin">, page: Page): Page {
  return (request) => {
    const token = request.headers.authorization;
    const headers = token === undefined ? [] : ["authorization", token];
    try {
      callers.admin({
        headers,
        peer: { address: "", secure: request.secure, certificate: undefined },
      });
    } catch (error) {
      if (!(error instanceof StatusError)) throw error;
      return textReply(403, error.message);
    }
    return page(request);
  };
}

export function adminPages(
  callers: Pick<CallerSource, "admin">,
  pages: ReadonlyMap<string, Page>,
): ReadonlyMap<string, Page> {
  return new Map([...pages].map(([path, page]) => [path, adminPage(callers, page)]));
}
