// Parses the user's token signing key and selects the matching JWT algorithm.

import { createPrivateKey, createPublicKey, createSecretKey, type KeyObject } from "node:crypto";
import { typeName } from "../../base/encoding/to-bytes.ts";
import type { JwtKeys } from "../../base/jwt.ts";

/** A shorter secret could be found by brute force. */
const minSecretBytes = 32;

/**
 * Returns the JWT keys for `key`. Throws a TypeError, which never includes the key, if it is
 * unusable.
 */
export function tokenKeys(key: string | KeyObject): JwtKeys {
  const found = typeof key === "string" ? parseKey(key) : key;
  if (found?.type === undefined) {
    throw new TypeError(
      `The key for tokens is ${typeName(key)}: pass a string or a node:crypto KeyObject`,
    );
  }
  if (found.type === "secret") {
    if ((found.symmetricKeySize ?? 0) < minSecretBytes) {
      throw new TypeError(`The key for tokens is shorter than ${minSecretBytes} bytes`);
    }
    return { method: "HS256", signKey: found, verifyKey: found };
  }
  const method = methodOf(found);
  if (found.type === "public") return { method, signKey: undefined, verifyKey: found };
  return { method, signKey: found, verifyKey: createPublicKey(found) };
}

function parseKey(text: string): KeyObject {
  if (!text.startsWith("-----BEGIN ")) return createSecretKey(text, "utf8");
  try {
    return text.includes("PUBLIC KEY") ? createPublicKey(text) : createPrivateKey(text);
  } catch {
    throw new TypeError("The key for tokens is not a valid, unencrypted PEM key");
  }
}

function methodOf({ asymmetricKeyType, asymmetricKeyDetails }: KeyObject): string {
  if (asymmetricKeyType === "ed25519") return "EdDSA";
  if (asymmetricKeyType === "rsa") return "RS256";
  if (asymmetricKeyDetails?.namedCurve === "prime256v1") return "ES256";
  throw new TypeError("The key for tokens must be an Ed25519, P-256 or RSA key");
}
