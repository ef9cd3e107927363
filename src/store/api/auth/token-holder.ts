// What a valid token stands for. Calls keep it beside their header list, so that a token which is used again and again
// is not looked up again; whoever ends a token tells its holder.

import { createHash } from "node:crypto";
import type { AuthInfo } from "../../auth/auth-info.ts";
import type { AuthStore } from "../../auth/auth-store.ts";

export interface TokenHolder {
  /** Who asks, now; undefined when the token is no longer valid. The same object until something changes. */
  use(auth: AuthStore): AuthInfo | undefined;
  /** As `use`, also when its time is over; undefined only when the token was taken away from its user. */
  useExpired(auth: AuthStore): AuthInfo | undefined;
}

/** Enough of a token to find it again in a log, and nothing to use it with. */
export function fingerprintOf(token: string): string {
  return createHash("sha256").update(token).digest("hex").slice(0, 12);
}
