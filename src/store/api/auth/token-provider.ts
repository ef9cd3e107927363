// The interface that the token types of `--auth-token` implement: issuing tokens, looking them up
// and waiting for them.

import type { Requester } from "./password-workers.ts";
import type { TokenHolder } from "./token-holder.ts";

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
  whenDecided(token: string, requester: Requester): Promise<void>;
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
