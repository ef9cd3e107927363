// Finds the user behind a token, for the history. The store has no call that returns it. A request
// therefore only claims a name, and the store confirms the claim: it lets users read their own
// account and, unless they have the root role, no other.

import type { IncomingHttpHeaders } from "node:http";
import type { Client } from "../../client/client.ts";
import { nameInCookie } from "./session.ts";

/**
 * Returns the name from a JWT or from the session's cookie, or undefined if the store does not
 * confirm it. `client` must act with `token`.
 */
export async function confirmedName(
  client: Client,
  token: string,
  headers: IncomingHttpHeaders,
): Promise<string | undefined> {
  const name = nameInJwt(token) ?? nameInCookie(headers, token);
  if (name === undefined) return undefined;
  // If the store is unreachable or rejects the token, the change itself reports that.
  return client.auth.userGet(name).then(
    () => name,
    () => undefined,
  );
}

function nameInJwt(token: string): string | undefined {
  try {
    const [, payload = ""] = token.split(".");
    const { username } = JSON.parse(Buffer.from(payload, "base64url").toString());
    return typeof username === "string" ? username : undefined;
  } catch {
    return undefined;
  }
}
