// Client middleware that authenticates calls as an account and renews the access token before it
// expires.

import { inRootContext } from "../../base/async/call-context.ts";
import { Status, StatusError } from "../../base/status.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { type Middleware, untilEnded } from "../call/middleware.ts";
import { asUsageError } from "../usage-error.ts";
import type { Auth, Token } from "./auth.ts";

/** The account as which `asAccount` authenticates calls. */
export interface AsAccountOptions {
  /** The source of tokens: an `Auth`, or a client of `authContract`. */
  readonly auth: Pick<Auth, "token">;
  /** The id with which the account was created. */
  readonly id: string;
  /** The secret that `Auth.generate` returned for the account. */
  readonly secret: string;
  /** A replacement for the system clock, intended for tests. */
  readonly clock?: Clock;
}

/**
 * Returns client middleware that adds the account's access token to each call. A call that already
 * has an `authorization` header keeps it.
 */
export function asAccount(options: AsAccountOptions): Middleware {
  const tokens = new TokenCache(options);
  return async (call, next) => {
    if (call.headers.authorization !== undefined) return next();
    const token = await tokens.get().catch((error: unknown) => {
      throw isUnauthenticated(error) ? asUsageError(error) : error;
    });
    call.headers.authorization = `Bearer ${token}`;
    return untilEnded(call, next, (error) => {
      // The signing key may have been rotated, so the next call requests a new token.
      if (isUnauthenticated(error)) tokens.forget(token);
    });
  };
}

class TokenCache {
  readonly #options: AsAccountOptions;
  readonly #clock: Clock;
  #token: Token | undefined;
  #issuedAtMs = 0;
  /** The token request in flight, shared by concurrent calls. */
  #pending: Promise<Token> | undefined;

  constructor(options: AsAccountOptions) {
    this.#options = options;
    this.#clock = options.clock ?? systemClock;
  }

  async get(): Promise<string> {
    const token = this.#token;
    const ageMs = this.#clock.now() - this.#issuedAtMs;
    if (token === undefined || ageMs >= token.expiresInMs * 0.9)
      return (await this.#renew()).accessToken;
    // Renew in the background, early enough that no call has to wait. If this fails, the next call
    // tries again.
    if (ageMs >= token.expiresInMs * 0.6) this.#renew().catch(() => undefined);
    return token.accessToken;
  }

  forget(accessToken: string): void {
    if (this.#token?.accessToken === accessToken) this.#token = undefined;
  }

  #renew(): Promise<Token> {
    // Several calls share this request, so it must not inherit the deadline or cancellation of the
    // current one.
    this.#pending ??= inRootContext(() => this.#requestToken()).finally(() => {
      this.#pending = undefined;
    });
    return this.#pending;
  }

  async #requestToken(): Promise<Token> {
    const { auth, id, secret } = this.#options;
    const refreshToken = this.#token?.refreshToken;
    const requestedAtMs = this.#clock.now();
    let token: Token | undefined;
    if (refreshToken !== undefined) {
      token = await auth.token({ refreshToken }).catch((error: unknown) => {
        if (isUnauthenticated(error)) return undefined;
        throw error;
      });
    }
    this.#token = token ?? (await auth.token({ id, secret }));
    this.#issuedAtMs = requestedAtMs;
    return this.#token;
  }
}

function isUnauthenticated(error: unknown): boolean {
  return error instanceof StatusError && error.code === Status.UNAUTHENTICATED;
}
