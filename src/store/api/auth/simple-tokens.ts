// The simple tokens that this member has learned from the Raft log. A token expires after it has
// been unused for its TTL. It is revoked when its user is deleted or the password changes.
//
// At the size limit, the oldest token is evicted. If the user who logs in already has many tokens,
// that user's oldest token is evicted instead, so a client that logs in repeatedly cannot push out
// other users' tokens.

import type { AuthInfo } from "../../auth/auth-info.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import type { TokenHolder } from "./token-provider.ts";

/** A simple token. Each use extends its lifetime. */
export class SimpleToken implements TokenHolder {
  readonly text: string;
  readonly user: string;
  /** The user's password hash when the token was issued. */
  readonly passwordHash: string;
  isDropped = false;
  /** Whether the token has been used since the last sweep. */
  wasUsed = false;
  expiresMs: number;
  #info: AuthInfo | undefined;

  constructor(text: string, user: string, passwordHash: string, expiresMs: number) {
    this.text = text;
    this.user = user;
    this.passwordHash = passwordHash;
    this.expiresMs = expiresMs;
  }

  use(auth: AuthStore): AuthInfo | undefined {
    if (this.isDropped) return undefined;
    this.wasUsed = true;
    if (this.#info?.revision !== auth.revision) this.#info = auth.infoOf(this.user);
    return this.#info as AuthInfo;
  }
}

export interface SimpleTokensOptions {
  readonly ttlMs: number;
  readonly maxTokens: number;
  /** At the size limit, a user with more tokens than this loses one of their own. */
  readonly manyPerUser: number;
}

export class SimpleTokens {
  readonly #options: SimpleTokensOptions;
  readonly #tokens = new Map<string, SimpleToken>();
  /** Each user's tokens, oldest first. No set is empty. */
  readonly #byUser = new Map<string, Set<SimpleToken>>();

  constructor(options: SimpleTokensOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#tokens.size;
  }

  assign(text: string, user: string, passwordHash: string, nowMs: number): void {
    this.#drop(this.#tokens.get(text));
    if (this.#tokens.size >= this.#options.maxTokens) this.#evictOne(user);
    const token = new SimpleToken(text, user, passwordHash, nowMs + this.#options.ttlMs);
    this.#tokens.set(text, token);
    const own = this.#byUser.get(user);
    if (own === undefined) this.#byUser.set(user, new Set([token]));
    else own.add(token);
  }

  find(text: string): SimpleToken | undefined {
    return this.#tokens.get(text);
  }

  /**
   * Drops expired tokens and restarts the TTL of tokens used since the last sweep. Call it once a
   * second.
   */
  sweep(nowMs: number): void {
    for (const token of this.#tokens.values()) {
      if (token.wasUsed) {
        token.wasUsed = false;
        token.expiresMs = nowMs + this.#options.ttlMs;
      } else if (nowMs > token.expiresMs) {
        this.#drop(token);
      }
    }
  }

  revokeUser(user: string): void {
    for (const token of this.#byUser.get(user) ?? []) this.#drop(token);
  }

  revokeWhere(shouldRevoke: (token: SimpleToken) => boolean): void {
    for (const token of this.#tokens.values()) if (shouldRevoke(token)) this.#drop(token);
  }

  #evictOne(user: string): void {
    const own = this.#byUser.get(user);
    const hasMany = own !== undefined && own.size > this.#options.manyPerUser;
    const [oldest] = hasMany ? own : this.#tokens.values();
    this.#drop(oldest);
  }

  #drop(token: SimpleToken | undefined): void {
    if (token === undefined) return;
    token.isDropped = true;
    this.#tokens.delete(token.text);
    const own = this.#byUser.get(token.user);
    own?.delete(token);
    if (own?.size === 0) this.#byUser.delete(token.user);
  }
}
