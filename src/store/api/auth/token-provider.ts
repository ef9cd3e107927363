// What the kinds of token have in common, for those who make them, look them up, and wait for them.

import type { PasswordAsker } from "./password-workers.ts";
import type { TokenHolder } from "./token-holder.ts";

export interface TokenKind {
  /** What a token stands for, now; undefined when it is not valid. */
  find(token: string): TokenHolder | undefined;
  /** Not known here, but it may turn out valid in a moment: ask again after `whenDecided`. */
  isUndecided(token: string): boolean;
  /** Resolves when that is decided, or when it takes too long; rejects with a StatusError when too many ask. */
  whenDecided(token: string, asker: PasswordAsker): Promise<void>;
  /** What the log carries with a login, for members to make the token of; "" when they need not know it. */
  newSeed(): string;
  /** The token of a login that was just applied; `logged` is the one that the members made of the seed. */
  issue(user: string, logged: string): Promise<string>;
  close(): void;
}
