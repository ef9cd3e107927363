// Signs and verifies JSON Web Tokens (RFC 7519) with one fixed algorithm and key. A token whose
// header names any other algorithm is rejected. Only the time claims are checked here, and the
// caller interprets the rest.
//
// The length of a token is limited before it is parsed. A rejection never reveals what was wrong
// with the token.

import {
  constants,
  createHmac,
  type KeyObject,
  sign,
  timingSafeEqual,
  type VerifyKeyObjectInput,
  verify,
} from "node:crypto";
import { isRecord, tryParseJson } from "./encoding/try-parse-json.ts";
import { Status, StatusError } from "./status.ts";

export interface JwtKeys {
  /** The signing algorithm, such as "RS256", "ES512", "HS384", "PS256" or "EdDSA". */
  readonly method: string;
  /** The signing key, or undefined if tokens can only be verified. */
  readonly signKey: KeyObject | undefined;
  /** The verification key. For HMAC it is the same as `signKey`. */
  readonly verifyKey: KeyObject;
}

/** A well-formed, unexpired token whose signature has not been verified yet. */
export interface UnverifiedJwt {
  readonly claims: Readonly<Record<string, unknown>>;
  /** Expiry in wall-clock milliseconds, or Infinity if the token does not expire. */
  readonly expiresWallMs: number;
  readonly signed: string;
  readonly signature: Buffer;
}

type SignedPart = Pick<UnverifiedJwt, "signed" | "signature">;

/** Limits the cost of parsing a token. The size of request headers is limited elsewhere. */
const maxTokenLength = 16_384;

export class Jwt {
  readonly #keys: JwtKeys;
  readonly #header: string;
  readonly #hash: string;

  constructor(keys: JwtKeys) {
    this.#keys = keys;
    this.#header = encodeJson({ alg: keys.method, typ: "JWT" });
    this.#hash = `sha${keys.method.slice(2)}`;
  }

  /**
   * Returns a signed token. Asymmetric signatures are computed on the thread pool. Rejects with a
   * StatusError if there is no signing key.
   */
  async sign(claims: object): Promise<string> {
    const signed = `${this.#header}.${encodeJson(claims)}`;
    const signature = await this.#sign(Buffer.from(signed));
    return `${signed}.${signature.toString("base64url")}`;
  }

  /**
   * Parses a token and checks everything except its signature. Returns undefined if it is malformed
   * or not valid at `nowWallMs`.
   */
  read(token: string, nowWallMs: number): UnverifiedJwt | undefined {
    if (token.length > maxTokenLength) return undefined;
    const parts = token.split(".");
    if (parts.length !== 3) return undefined;
    const header = decodeJson(parts[0] as string);
    if (header === undefined || header.alg !== this.#keys.method) return undefined;
    const claims = decodeJson(parts[1] as string);
    const signature = decodePart(parts[2] as string);
    if (claims === undefined || signature === undefined) return undefined;
    const expiresWallMs = readExpiry(claims, nowWallMs);
    if (expiresWallMs === undefined) return undefined;
    return { claims, expiresWallMs, signed: `${parts[0]}.${parts[1]}`, signature };
  }

  /** Verifies the signature. Asymmetric signatures are verified on the thread pool. */
  hasValidSignature({ signed, signature }: SignedPart): Promise<boolean> {
    const { method, verifyKey } = this.#keys;
    if (method.startsWith("HS")) return Promise.resolve(this.#isHmac(signed, signature));
    return new Promise((resolve) => {
      verify(
        this.#digest,
        Buffer.from(signed),
        this.#verifying(verifyKey),
        signature,
        (error, ok) => resolve(!error && ok),
      );
    });
  }

  /** Verifies the signature synchronously. */
  hasValidSignatureSync({ signed, signature }: SignedPart): boolean {
    const { method, verifyKey } = this.#keys;
    if (method.startsWith("HS")) return this.#isHmac(signed, signature);
    return verify(this.#digest, Buffer.from(signed), this.#verifying(verifyKey), signature);
  }

  get #digest(): string | null {
    return this.#keys.method === "EdDSA" ? null : this.#hash;
  }

  #sign(signed: Buffer): Promise<Buffer> {
    const { method, signKey } = this.#keys;
    if (signKey === undefined) {
      const text = "auth: token signing attempted with verify-only key";
      return Promise.reject(new StatusError(Status.UNKNOWN, text));
    }
    if (method.startsWith("HS")) return Promise.resolve(this.#hmac(signKey, signed));
    return new Promise((resolve, reject) => {
      sign(this.#digest, signed, this.#signing(signKey), (error, signature) => {
        if (error) reject(new StatusError(Status.UNKNOWN, "auth: the token could not be signed"));
        else resolve(signature);
      });
    });
  }

  #hmac(key: KeyObject, signed: string | Buffer): Buffer {
    return createHmac(this.#hash, key).update(signed).digest();
  }

  #isHmac(signed: string, signature: Buffer): boolean {
    const expected = this.#hmac(this.#keys.verifyKey, signed);
    return expected.length === signature.length && timingSafeEqual(expected, signature);
  }

  #signing(key: KeyObject): VerifyKeyObjectInput {
    return this.#keyOptions(key, constants.RSA_PSS_SALTLEN_DIGEST);
  }

  #verifying(key: KeyObject): VerifyKeyObjectInput {
    return this.#keyOptions(key, constants.RSA_PSS_SALTLEN_AUTO);
  }

  #keyOptions(key: KeyObject, saltLength: number): VerifyKeyObjectInput {
    switch (this.#keys.method.slice(0, 2)) {
      case "PS":
        return { key, padding: constants.RSA_PKCS1_PSS_PADDING, saltLength };
      case "ES":
        return { key, dsaEncoding: "ieee-p1363" };
      default:
        return { key };
    }
  }
}

/**
 * Returns the expiry in wall-clock milliseconds, or undefined if the token is not valid at
 * `nowWallMs`.
 */
function readExpiry(claims: Record<string, unknown>, nowWallMs: number): number | undefined {
  const expires = readTime(claims, "exp");
  const begins = readTime(claims, "nbf");
  if (expires === undefined || begins === undefined) return undefined;
  const expiresWallMs = expires === 0 ? Number.POSITIVE_INFINITY : expires * 1000;
  return nowWallMs >= expiresWallMs || nowWallMs < begins * 1000 ? undefined : expiresWallMs;
}

/**
 * Returns a time claim in seconds since 1970. Returns 0 if the claim is absent, and undefined if it
 * is not a number.
 */
function readTime(claims: Record<string, unknown>, name: string): number | undefined {
  if (!Object.hasOwn(claims, name)) return 0;
  const value = claims[name];
  return typeof value === "number" ? value : undefined;
}

function encodeJson(value: object): string {
  return Buffer.from(JSON.stringify(value)).toString("base64url");
}

function decodePart(part: string): Buffer | undefined {
  return /^[A-Za-z0-9_-]*$/.test(part) ? Buffer.from(part, "base64url") : undefined;
}

function decodeJson(part: string): Record<string, unknown> | undefined {
  const value = tryParseJson(decodePart(part)?.toString());
  return isRecord(value) ? value : undefined;
}
