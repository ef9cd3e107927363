// Parses --auth-token: the token type and, for JSON Web Tokens, the signing method, keys and TTL.
// Keys are read once, at startup. Errors use etcd's messages and never include a key file's
// contents.

import { createPrivateKey, createPublicKey, createSecretKey, type KeyObject } from "node:crypto";
import { readFileSync } from "node:fs";
import type { JwtKeys } from "../../base/jwt.ts";
import { parseDuration } from "../../base/text/durations.ts";
import { normalizePem } from "../../io/net/pem.ts";
import { ConfigError } from "./config-error.ts";

/** The parsed value of --auth-token, before any key file is read. */
export interface AuthTokenSettings {
  /** With "none", no tokens are issued. */
  readonly kind: "simple" | "jwt" | "none";
  readonly options: ReadonlyMap<string, string>;
}

/** The loaded keys and settings for signing and verifying JWTs. */
export interface JwtSettings extends JwtKeys {
  readonly ttlMs: number;
}

const defaultTtlMs = 5 * 60_000;
const methods = /^(?:(?:RS|PS|ES|HS)(?:256|384|512)|EdDSA)$/;
const curves: Readonly<Record<string, string>> = {
  ES256: "prime256v1",
  ES384: "secp384r1",
  ES512: "secp521r1",
};
const jwtOptionNames: readonly string[] = ["sign-method", "pub-key", "priv-key", "ttl"];

/** The default cost, which also replaces a cost outside bcrypt's range. */
export const defaultBcryptCost = 10;
export const minBcryptCost = 4;
export const maxBcryptCost = 31;

export function isBcryptCost(cost: number): boolean {
  return cost >= minBcryptCost && cost <= maxBcryptCost;
}

/** Parses --auth-token. Throws a ConfigError for the values that etcd rejects. */
export function parseAuthToken(text: string): AuthTokenSettings {
  const [kind = "", ...pairs] = text.split(",");
  const options = new Map<string, string>();
  for (const pair of pairs) {
    const [name = "", value, ...more] = pair.split("=");
    if (value === undefined || more.length > 0 || options.has(name)) throw invalidOptions();
    options.set(name, value);
  }
  if (kind === "simple") return { kind, options };
  if (kind === "jwt") return { kind, options };
  if (kind === "") return { kind: "none", options };
  throw invalidOptions(`The token type must be "simple" or "jwt", not "${kind}".`);
}

/** Returns warnings about authentication settings that are invalid but tolerated. */
export function authWarnings(token: AuthTokenSettings, bcryptCost: number): string[] {
  const warnings: string[] = [];
  if (!isBcryptCost(bcryptCost)) {
    warnings.push(
      `--bcrypt-cost=${bcryptCost} is not between ${minBcryptCost} and ${maxBcryptCost}: ${defaultBcryptCost} is used instead`,
    );
  }
  const unknown = [...token.options.keys()].filter((name) => !jwtOptionNames.includes(name));
  if (token.kind === "jwt" && unknown.length > 0) {
    warnings.push(`unknown JWT options in --auth-token: ${unknown.join(", ")}`);
  }
  return warnings;
}

/**
 * Loads the keys that the JWT options name. Throws a ConfigError if an option or key is invalid.
 */
export function readJwtKeys(options: ReadonlyMap<string, string>): JwtSettings {
  const ttlText = options.get("ttl") ?? "";
  const ttlMs = ttlText === "" ? defaultTtlMs : parseDuration(ttlText);
  if (ttlMs === undefined) throw invalidOptions(`ttl=${ttlText} is not a duration.`);
  const publicPem = readKeyFile(options.get("pub-key") ?? "");
  const privatePem = readKeyFile(options.get("priv-key") ?? "");
  const method = options.get("sign-method") ?? "";
  if (!methods.test(method)) {
    throw invalidOptions(
      "sign-method must be EdDSA, or one of RS, PS, ES and HS followed by 256, 384 or 512.",
    );
  }
  if (method.startsWith("HS")) {
    if (privatePem === undefined) throw missingKey();
    const key = createSecretKey(privatePem);
    return { method, signKey: key, verifyKey: key, ttlMs };
  }
  const signKey =
    privatePem && readKey(method, "priv-key", () => createPrivateKey(normalizePem(privatePem)));
  const publicKey =
    publicPem && readKey(method, "pub-key", () => createPublicKey(normalizePem(publicPem)));
  const verifyKey = signKey ? createPublicKey(signKey) : publicKey;
  if (verifyKey === undefined) throw missingKey();
  if (publicKey !== undefined && !publicKey.equals(verifyKey)) {
    throw new ConfigError("auth: public and private keys don't match", {
      hint: "pub-key= and priv-key= of --auth-token belong to different keys.",
    });
  }
  return { method, signKey, verifyKey, ttlMs };
}

function readKeyFile(path: string): Buffer | undefined {
  if (path === "") return undefined;
  try {
    const bytes = readFileSync(path);
    return bytes.length === 0 ? undefined : bytes;
  } catch (error) {
    throw invalidOptions(`Cannot read ${path}: ${(error as NodeJS.ErrnoException).code}.`);
  }
}

function readKey(method: string, option: string, read: () => KeyObject): KeyObject {
  let key: KeyObject;
  try {
    key = read();
  } catch {
    throw new ConfigError(
      `--auth-token: ${option} is not a ${option === "pub-key" ? "public" : "private"} key in PEM format`,
      {
        hint: "Encrypted keys are not supported.",
      },
    );
  }
  const type = key.asymmetricKeyType;
  const isFit =
    method === "EdDSA"
      ? type === "ed25519"
      : method.startsWith("ES")
        ? type === "ec" && key.asymmetricKeyDetails?.namedCurve === curves[method]
        : type === "rsa";
  if (isFit) return key;
  throw new ConfigError(
    `--auth-token: ${option} is the wrong type of key for sign-method=${method}`,
    {
      hint: "RS and PS need an RSA key. ES256, ES384 and ES512 need a P-256, P-384 and P-521 key respectively. EdDSA needs an Ed25519 key.",
    },
  );
}

function invalidOptions(hint = ""): ConfigError {
  return new ConfigError("auth: invalid auth options", { hint });
}

function missingKey(): ConfigError {
  return new ConfigError("auth: missing key data", {
    hint: "In --auth-token, set priv-key= to a key file, or set pub-key= to only verify tokens.",
  });
}
