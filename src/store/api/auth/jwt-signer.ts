// JSON web tokens as etcd makes and takes them: claims username, revision and exp, signed with the method and key that
// --auth-token names.

import { Jwt, type JwtKeys, type UnverifiedJwt as UnverifiedClaims } from "../../../base/jwt.ts";

export interface JwtSettings extends JwtKeys {
  readonly ttlMs: number;
}

export interface JwtClaims {
  readonly user: string;
  /** Of the auth store, when the token was made. */
  readonly revision: number;
  /** In the clock's wall time; Infinity when the token names no end. */
  readonly expiresWallMs: number;
}

/** A token that may hold: its signature is not verified yet. */
export type UnverifiedJwt = JwtClaims & Pick<UnverifiedClaims, "signed" | "signature">;

export class JwtSigner {
  readonly #jwt: Jwt;
  readonly #ttlMs: number;

  constructor(settings: JwtSettings) {
    this.#jwt = new Jwt(settings);
    this.#ttlMs = settings.ttlMs;
  }

  /** Rejects with a StatusError where this member only verifies. The signature is made off the main loop. */
  issue(user: string, revision: number, nowWallMs: number): Promise<string> {
    const exp = Math.floor((nowWallMs + this.#ttlMs) / 1000);
    return this.#jwt.sign({ exp, revision, username: user });
  }

  /** What the token claims, when all but the signature is right at this time. */
  read(token: string, nowWallMs: number): UnverifiedJwt | undefined {
    const read = this.#jwt.read(token, nowWallMs);
    if (read === undefined) return undefined;
    const { claims, ...rest } = read;
    const { username: user, revision } = claims;
    if (typeof user !== "string" || typeof revision !== "number" || revision < 0) return undefined;
    return { ...rest, user, revision: Math.trunc(revision) };
  }

  /** Verifies off the main loop. */
  isSigned(token: UnverifiedJwt): Promise<boolean> {
    return this.#jwt.hasValidSignature(token);
  }

  /** As `isSigned`, at once. */
  isSignedNow(token: UnverifiedJwt): boolean {
    return this.#jwt.hasValidSignatureSync(token);
  }
}
