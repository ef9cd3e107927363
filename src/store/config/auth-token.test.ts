import { generateKeyPairSync, type KeyObject } from "node:crypto";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "vitest";
import { authWarnings, parseAuthToken, readJwtKeys } from "./auth-token.ts";
import { ConfigError } from "./config-error.ts";

const folder = mkdtempSync(join(tmpdir(), "portal-auth-token-"));
afterAll(() => rmSync(folder, { recursive: true }));

let files = 0;
function file(content: string | Buffer): string {
  const path = join(folder, `key-${++files}.pem`);
  writeFileSync(path, content);
  return path;
}

function pemFiles({ publicKey, privateKey }: { publicKey: KeyObject; privateKey: KeyObject }) {
  return {
    pub: file(publicKey.export({ type: "spki", format: "pem" })),
    priv: file(privateKey.export({ type: "pkcs8", format: "pem" })),
  };
}

const rsa = pemFiles(generateKeyPairSync("rsa", { modulusLength: 2048 }));
const otherRsa = pemFiles(generateKeyPairSync("rsa", { modulusLength: 2048 }));
const p256 = pemFiles(generateKeyPairSync("ec", { namedCurve: "prime256v1" }));
const ed25519 = pemFiles(generateKeyPairSync("ed25519"));

function keysOf(text: string) {
  return readJwtKeys(parseAuthToken(text).options);
}

function refusal(text: string): string {
  try {
    keysOf(text);
  } catch (error) {
    expect(error).toBeInstanceOf(ConfigError);
    return (error as ConfigError).message;
  }
  throw new Error(`${text} was taken`);
}

test("parses the token type and rejects malformed options", () => {
  expect(parseAuthToken("simple").kind).toBe("simple");
  expect(parseAuthToken("").kind).toBe("none");
  expect([...parseAuthToken("jwt,pub-key=a,ttl=5m").options]).toEqual([
    ["pub-key", "a"],
    ["ttl", "5m"],
  ]);
  for (const text of ["JWT", "bearer", "jwt,ttl", "jwt,ttl=1m=2", "jwt,ttl=1m,ttl=2m", "simple,"]) {
    expect(() => parseAuthToken(text), text).toThrow("auth: invalid auth options");
  }
});

test("loads every type of key, and only verifies tokens if it has just a public key", () => {
  const both = keysOf(`jwt,sign-method=RS256,pub-key=${rsa.pub},priv-key=${rsa.priv},ttl=10m`);
  expect(both).toMatchObject({ method: "RS256", ttlMs: 600_000 });
  expect(both.signKey?.type).toBe("private");
  expect(both.verifyKey.type).toBe("public");
  const verifyOnly = keysOf(`jwt,sign-method=PS512,pub-key=${rsa.pub}`);
  expect(verifyOnly.signKey).toBeUndefined();
  expect(verifyOnly.ttlMs).toBe(300_000);
  expect(keysOf(`jwt,sign-method=ES256,priv-key=${p256.priv}`).verifyKey.type).toBe("public");
  expect(keysOf(`jwt,sign-method=EdDSA,priv-key=${ed25519.priv}`).signKey?.type).toBe("private");
  expect(keysOf(`jwt,sign-method=HS256,priv-key=${file("secret")}`).verifyKey.type).toBe("secret");
});

test("rejects the same options as etcd, with etcd's messages", () => {
  expect(refusal("jwt")).toBe("auth: invalid auth options");
  expect(refusal("jwt,sign-method=RS1")).toBe("auth: invalid auth options");
  expect(refusal(`jwt,sign-method=RS256,pub-key=${join(folder, "none")}`)).toBe(
    "auth: invalid auth options",
  );
  expect(refusal(`jwt,sign-method=RS256,ttl=soon,priv-key=${rsa.priv}`)).toBe(
    "auth: invalid auth options",
  );
  expect(refusal("jwt,sign-method=RS256")).toBe("auth: missing key data");
  expect(refusal(`jwt,sign-method=HS256,pub-key=${rsa.pub}`)).toBe("auth: missing key data");
  expect(refusal(`jwt,sign-method=RS256,pub-key=${otherRsa.pub},priv-key=${rsa.priv}`)).toBe(
    "auth: public and private keys don't match",
  );
});

test("rejects a key of the wrong type without revealing the file's contents", () => {
  expect(refusal(`jwt,sign-method=ES384,priv-key=${p256.priv}`)).toContain("ES384");
  expect(refusal(`jwt,sign-method=RS256,priv-key=${ed25519.priv}`)).toContain("RS256");
  const secret = file("hunter2 is no key");
  expect(refusal(`jwt,sign-method=RS256,priv-key=${secret}`)).not.toContain("hunter2");
});

test("warns about an invalid bcrypt cost and unknown JWT options", () => {
  const token = parseAuthToken("jwt,color=blue,ttl=1m");
  expect(authWarnings(token, 3)).toEqual([
    expect.stringContaining("--bcrypt-cost=3"),
    expect.stringContaining("color"),
  ]);
  expect(authWarnings(parseAuthToken("simple"), 10)).toEqual([]);
});
