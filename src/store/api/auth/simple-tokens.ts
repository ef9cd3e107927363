// The simple tokens of this member: random words that every member learned from the log, each good for a user until it
// has not been used for a while. The time is an argument. A token whose user's password changed, or who is gone, is
// revoked. At the bound on their number the oldest goes, of the user who asks for one more and has many: who
// logs in again and again ends own tokens, not those of others.

import type { AuthInfo } from "../../auth/auth-info.ts";
import type { AuthStore } from "../../auth/auth-store.ts";
import type { TokenHolder } from "./token-holder.ts";

/** One token; calls that use it keep it alive. */
export class SimpleToken implements TokenHolder {
  readonly text: string;
  readonly user: string;
  /** Of the user, when the token was made. */
  readonly passwordHash: string;
  isDropped = false;
  /** Dropped for another reason than its time. */
  isRevoked = false;
  /** Since the last sweep. */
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
    return this.#infoNow(auth);
  }

  useExpired(auth: AuthStore): AuthInfo | undefined {
    if (!this.isDropped) return this.use(auth);
    // Nobody tells a token that has expired what became of its user.
    const user = auth.user(this.user);
    if (this.isRevoked || user?.passwordHash !== this.passwordHash) return undefined;
    return this.#infoNow(auth);
  }

  #infoNow(auth: AuthStore): AuthInfo {
    if (this.#info?.revision !== auth.revision) this.#info = auth.infoOf(this.user);
    return this.#info as AuthInfo;
  }
}

export interface SimpleTokensOptions {
  readonly ttlMs: number;
  readonly tokensMax: number;
  /** A user with more than these gives up an own token at the bound. */
  readonly manyPerUser: number;
}

export class SimpleTokens {
  readonly #options: SimpleTokensOptions;
  readonly #tokens = new Map<string, SimpleToken>();
  /** In the order in which they were made. None is empty. */
  readonly #byUser = new Map<string, Set<SimpleToken>>();

  constructor(options: SimpleTokensOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#tokens.size;
  }

  assign(text: string, user: string, passwordHash: string, nowMs: number): void {
    this.#drop(this.#tokens.get(text));
    if (this.#tokens.size >= this.#options.tokensMax) this.#makeRoom(user);
    const token = new SimpleToken(text, user, passwordHash, nowMs + this.#options.ttlMs);
    this.#tokens.set(text, token);
    const own = this.#byUser.get(user);
    if (own === undefined) this.#byUser.set(user, new Set([token]));
    else own.add(token);
  }

  find(text: string): SimpleToken | undefined {
    return this.#tokens.get(text);
  }

  /** Ends what has expired; to be called every second. What was used since the last time gets its whole time anew. */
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
    for (const token of this.#byUser.get(user) ?? []) this.#revoke(token);
  }

  revokeWhere(isOver: (token: SimpleToken) => boolean): void {
    for (const token of this.#tokens.values()) if (isOver(token)) this.#revoke(token);
  }

  #makeRoom(user: string): void {
    const own = this.#byUser.get(user);
    const hasMany = own !== undefined && own.size > this.#options.manyPerUser;
    const [oldest] = hasMany ? own : this.#tokens.values();
    this.#drop(oldest);
  }

  #revoke(token: SimpleToken): void {
    token.isRevoked = true;
    this.#drop(token);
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
