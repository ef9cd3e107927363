// HTTP pages that show or change more than anybody may: for administrators only, once there are users.

import { StatusError } from "../../../base/status.ts";
import { type Page, textReply } from "../http/endpoint.ts";
import type { CallerSource } from "./callers.ts";

/** As `page`, for callers with root's token in `Authorization`. */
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
