// The interface that the token types of `--auth-token` implement: issuing tokens, looking them up
// and waiting for them.

import { EtcdErrors, toStatusError } from "../../../wire/errors.ts";
import type { RefusableCall } from "../../../wire/repeated-calls.ts";
import type { AuthInfo } from "../../auth/auth-info.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import type { Requester } from "./password-workers.ts";

export interface TokenProvider {
  /** Returns the token's holder, or undefined if the token is not valid. */
  find(token: string): TokenHolder | undefined;
  /**
   * Returns true if the token is unknown but may soon prove valid. Call `find` after `whenDecided`
   * resolves.
   */
  isUndecided(token: string): boolean;
  /**
   * Resolves when the token has been validated or rejected, or after a timeout. Rejects with a
   * `StatusError` if too many calls are waiting.
   */
  whenDecided(token: string, requester: TokenRequester): Promise<void>;
  /**
   * Returns the seed that a login's log entry carries, from which members derive the token. Returns
   * "" if they need none.
   */
  newSeed(): string;
  /**
   * Returns the token for a login that has just been applied. `logged` is the token that the
   * members derived from the seed.
   */
  issue(user: string, logged: string): Promise<string>;
  close(): void;
}

export interface TokenRequester extends Requester {
  /** Whether other calls wait behind this one. */
  readonly blocksOthers?: boolean;
  readonly call?: RefusableCall;
}

/**
 * The identity behind a valid token. `Callers` caches the holder with a call's header list to avoid
 * repeated lookups, so a provider that invalidates a token must also invalidate its holder.
 */
export interface TokenHolder {
  /**
   * Returns the token's user, or undefined if the token is no longer valid. Returns the same object
   * until the auth state changes.
   */
  use(auth: AuthStore): AuthInfo | undefined;
}

/** The provider for `--auth-token=""`. Logins fail, so only client certificates identify users. */
export const noTokenProvider: TokenProvider = {
  find: () => undefined,
  isUndecided: () => false,
  whenDecided: () => Promise.resolve(),
  newSeed: () => "",
  issue: () => Promise.reject(toStatusError(EtcdErrors.authFailed)),
  close: () => {},
};
