// Issues and verifies etcd-compatible JSON Web Tokens. A token has the claims `username`,
// `revision` and `exp`, and is signed with the method and key from `--auth-token`.

import { Jwt, type JwtKeys, type UnverifiedJwt as UnverifiedClaims } from "../../../base/jwt.ts";

export interface JwtSettings extends JwtKeys {
  readonly ttlMs: number;
}

export interface JwtClaims {
  readonly user: string;
  /** The auth revision at which the token was issued. */
  readonly revision: number;
  /** Expiry as wall-clock time, or Infinity if the token has no `exp` claim. */
  readonly expiresWallMs: number;
}

/** A parsed token whose signature has not been verified yet. */
export type UnverifiedJwt = JwtClaims & Pick<UnverifiedClaims, "signed" | "signature">;

export class JwtSigner {
  readonly #jwt: Jwt;
  readonly #ttlMs: number;

  constructor(settings: JwtSettings) {
    this.#jwt = new Jwt(settings);
    this.#ttlMs = settings.ttlMs;
  }

  /**
   * Signs a token off the main thread. Rejects with a `StatusError` if this member has only a
   * verification key.
   */
  issue(user: string, revision: number, nowWallMs: number): Promise<string> {
    const exp = Math.floor((nowWallMs + this.#ttlMs) / 1000);
    return this.#jwt.sign({ exp, revision, username: user });
  }

  /**
   * Parses a token and checks everything except its signature. Returns undefined if it is malformed
   * or not valid at this time.
   */
  read(token: string, nowWallMs: number): UnverifiedJwt | undefined {
    const read = this.#jwt.read(token, nowWallMs);
    if (read === undefined) return undefined;
    const { claims, ...rest } = read;
    const { username: user, revision } = claims;
    if (typeof user !== "string" || typeof revision !== "number" || revision < 0) return undefined;
    return { ...rest, user, revision: Math.trunc(revision) };
  }

  /** Verifies the signature off the main thread. */
  isSigned(token: UnverifiedJwt): Promise<boolean> {
    return this.#jwt.hasValidSignature(token);
  }

  /** Verifies the signature synchronously. */
  isSignedNow(token: UnverifiedJwt): boolean {
    return this.#jwt.hasValidSignatureSync(token);
  }
}
