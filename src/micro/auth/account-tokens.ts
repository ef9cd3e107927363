// Issues and verifies JSON Web Tokens for accounts. An access token carries the whole account, so
// verifying it needs no lookup. A refresh token only identifies the account.

import { LRUCache } from "lru-cache";
import { Jwt, type JwtKeys } from "../../base/jwt.ts";
import { Status, StatusError } from "../../base/status.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { Account } from "../call/call.ts";
import type { Token } from "./auth.ts";
import { accountSchema } from "./auth-schemas.ts";

/** How long the tokens of an `Auth` stay valid. */
export interface TokenTimes {
  /** Lifetime of an access token, in milliseconds. Default 600,000. */
  readonly tokenTtlMs?: number;
  /**
   * Lifetime of a refresh token, in milliseconds. After it expires, the secret is needed again.
   * Default 86,400,000 (one day).
   */
  readonly refreshTtlMs?: number;
}

interface VerifiedToken {
  readonly account: Account;
  readonly expiresWallMs: number;
}

/**
 * Maximum total length of the cached verified tokens. They are cached because verifying a signature
 * costs more than a call.
 */
const maxRememberedCharacters = 16 << 20;

export class AccountTokens {
  readonly #jwt: Jwt;
  readonly #canSign: boolean;
  readonly #times: Required<TokenTimes>;
  readonly #clock: Clock;
  readonly #verified = new LRUCache<string, VerifiedToken>({
    maxSize: maxRememberedCharacters,
    sizeCalculation: (_, token) => token.length,
  });

  constructor(keys: JwtKeys, times: TokenTimes, clock: Clock) {
    this.#jwt = new Jwt(keys);
    this.#canSign = keys.signKey !== undefined;
    const { tokenTtlMs = 600_000, refreshTtlMs = 86_400_000 } = times;
    this.#times = { tokenTtlMs, refreshTtlMs };
    this.#clock = clock;
  }

  /**
   * Issues an access token and a refresh token. The refresh token is bound to the account's
   * `serial`.
   */
  async issue({ id, scopes, metadata }: Account, serial: string): Promise<Token> {
    if (!this.#canSign) {
      const text =
        "Cannot issue tokens: this process has only the public key. Pass the private key instead";
      throw new StatusError(Status.FAILED_PRECONDITION, text);
    }
    const { tokenTtlMs, refreshTtlMs } = this.#times;
    const nowMs = this.#clock.wallNow();
    const exp = (ttlMs: number) => Math.ceil((nowMs + ttlMs) / 1_000);
    const access = { use: "access", sub: id, scopes, metadata, exp: exp(tokenTtlMs) };
    const refresh = { use: "refresh", sub: id, serial, exp: exp(refreshTtlMs) };
    return {
      accessToken: await this.#jwt.sign(access),
      refreshToken: await this.#jwt.sign(refresh),
      expiresInMs: tokenTtlMs,
    };
  }

  /** Returns the account of an access token, or undefined if the token is invalid or expired. */
  async accountOf(token: string): Promise<Account | undefined> {
    const known = this.#verified.get(token);
    if (known !== undefined && this.#clock.wallNow() < known.expiresWallMs) return known.account;
    const read = await this.#read(token, "access");
    if (read === undefined) return undefined;
    const { sub: id, scopes, metadata } = read.claims;
    const { data: account } = accountSchema.safeParse({ id, scopes, metadata });
    if (account === undefined) return undefined;
    this.#verified.set(token, { account, expiresWallMs: read.expiresWallMs });
    return account;
  }

  /**
   * Describes when an otherwise valid access token expired. The text includes the local time, to
   * expose clock skew.
   */
  async describeExpiry(token: string): Promise<string | undefined> {
    const read = await this.#read(token, "access", 0);
    const nowMs = this.#clock.wallNow();
    if (read === undefined || nowMs < read.expiresWallMs) return undefined;
    const [end, now] = [read.expiresWallMs, nowMs].map((ms) => new Date(ms).toJSON());
    return `It expired at ${end}, and the local time is ${now}`;
  }

  /**
   * Returns the account that a refresh token identifies, or undefined if the token is invalid or
   * expired.
   */
  async readRefreshToken(
    token: string,
  ): Promise<{ readonly id: string; readonly serial: string } | undefined> {
    const { sub: id, serial } = (await this.#read(token, "refresh"))?.claims ?? {};
    return typeof id === "string" && typeof serial === "string" ? { id, serial } : undefined;
  }

  async #read(token: string, use: "access" | "refresh", nowMs = this.#clock.wallNow()) {
    const read = typeof token === "string" ? this.#jwt.read(token, nowMs) : undefined;
    // The same key may sign tokens for other purposes, so check the `use` claim.
    if (read === undefined || read.claims.use !== use) return undefined;
    return (await this.#jwt.hasValidSignature(read)) ? read : undefined;
  }
}
