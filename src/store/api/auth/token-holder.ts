// The identity behind a valid token. `Callers` caches the holder with a call's header list to avoid
// repeated lookups, so a provider that invalidates a token must also invalidate its holder.

import { createHash } from "node:crypto";
import type { AuthInfo } from "../../auth/auth-info.ts";
import type { AuthStore } from "../../auth/auth-store.ts";

export interface TokenHolder {
  /**
   * Returns the token's user, or undefined if the token is no longer valid. Returns the same object
   * until the auth state changes.
   */
  use(auth: AuthStore): AuthInfo | undefined;
}

/** Returns a short hash that identifies a token in logs without disclosing it. */
export function fingerprintOf(token: string): string {
  return createHash("sha256").update(token).digest("hex").slice(0, 12);
}
