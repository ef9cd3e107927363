// Obtains and caches the client's auth token.
//
// The client logs in when the first call needs a token, and again when the server rejects the token
// as stale. Concurrent callers share one login request. If authentication is disabled on the
// server, calls carry no token until the server rejects one for lacking it.

import { inRootContext } from "../../base/async/call-context.ts";

/** The identity of a client: a user's name and password, or a token. */
export type Credentials =
  | {
      /** The user to log in as. */
      readonly name: string;
      /** The user's password in plain text. */
      readonly password: string;
    }
  | {
      /** A token issued elsewhere, such as a signed JWT. The client does not refresh it. */
      readonly token: string;
    };

export class TokenSource {
  readonly #authenticate: () => Promise<string>;
  #token: string | undefined;
  #pending: Promise<string> | undefined;

  /** `authenticate` must resolve to an empty string if authentication is disabled on the server. */
  constructor(authenticate: () => Promise<string>) {
    this.#authenticate = authenticate;
  }

  /** The cached token, or undefined if `get` must log in first. */
  get current(): string | undefined {
    return this.#token;
  }

  /**
   * Returns the token, logging in if necessary. It takes no abort signal because several callers
   * may share one login.
   */
  async get(): Promise<string> {
    if (this.#token !== undefined) return this.#token;
    this.#pending ??= inRootContext(this.#authenticate).finally(() => {
      this.#pending = undefined;
    });
    this.#token = await this.#pending;
    return this.#token;
  }

  /** Discards `token`, unless a newer token has already replaced it. */
  invalidate(token: string): void {
    if (this.#token === token) this.#token = undefined;
  }

  invalidateCurrent(): void {
    this.#token = undefined;
  }
}
