// Who the client is. A name and a password become a token, asked for when the first call needs one and
// again when the server calls it stale; callers that wait at the same time share one request. A server
// without authentication gives none; then calls go without until one is refused for that.

import { inRootContext } from "../base/async/call-context.ts";

export type Credentials =
  | { readonly name: string; readonly password: string }
  /** Made elsewhere, e.g. a signed JWT. It is not renewed. */
  | { readonly token: string };

export class TokenSource {
  readonly #authenticate: () => Promise<string>;
  #token: string | undefined;
  #pending: Promise<string> | undefined;

  /** `authenticate` resolves to "" when the server has no authentication. */
  constructor(authenticate: () => Promise<string>) {
    this.#authenticate = authenticate;
  }

  /** Undefined: `get` has to ask for one. */
  get current(): string | undefined {
    return this.#token;
  }

  /** Not cancelled with one caller's signal: others may wait for the same token. */
  async get(): Promise<string> {
    if (this.#token !== undefined) return this.#token;
    this.#pending ??= inRootContext(this.#authenticate).finally(() => {
      this.#pending = undefined;
    });
    this.#token = await this.#pending;
    return this.#token;
  }

  /** Forgets `token`, unless a newer one has replaced it. */
  invalidate(token: string): void {
    if (this.#token === token) this.#token = undefined;
  }

  invalidateCurrent(): void {
    this.#token = undefined;
  }
}
