import { createSecretKey, generateKeyPairSync, type KeyObject } from "node:crypto";
import fc from "fast-check";
import { expect, test } from "vitest";
import { type JwtSettings, JwtSigner } from "./jwt-signer.ts";

const nowMs = 1_800_000_000_000;
const rsa = generateKeyPairSync("rsa", { modulusLength: 2048 });
const ed = generateKeyPairSync("ed25519");
const curve = (namedCurve: string) => generateKeyPairSync("ec", { namedCurve });
const secret = createSecretKey(Buffer.from("a secret that both know"));

function settings(method: string, keys: { privateKey: KeyObject; publicKey: KeyObject }) {
  return { method, signKey: keys.privateKey, verifyKey: keys.publicKey, ttlMs: 60_000 };
}

const all: JwtSettings[] = [
  ...["RS256", "RS384", "RS512", "PS256", "PS384", "PS512"].map((method) => settings(method, rsa)),
  settings("ES256", curve("prime256v1")),
  settings("ES384", curve("secp384r1")),
  settings("ES512", curve("secp521r1")),
  settings("EdDSA", ed),
  ...["HS256", "HS384", "HS512"].map((method) => ({
    method,
    signKey: secret,
    verifyKey: secret,
    ttlMs: 60_000,
  })),
];

function part(value: unknown): string {
  return Buffer.from(JSON.stringify(value)).toString("base64url");
}

test.each(all)("$method: verifies an issued token and rejects a modified one", async (one) => {
  const signer = new JwtSigner(one);
  const token = await signer.issue("alice", 7, nowMs);
  const read = signer.read(token, nowMs);
  expect(read).toMatchObject({ user: "alice", revision: 7, expiresWallMs: nowMs + 60_000 });
  expect(await signer.isSigned(read!)).toBe(true);
  expect(signer.isSignedNow(read!)).toBe(true);
  const [header, , signature] = token.split(".");
  const claims = part({ exp: nowMs / 1000 + 60, revision: 7, username: "root" });
  const forged = signer.read(`${header}.${claims}.${signature}`, nowMs);
  expect(forged?.user).toBe("root");
  expect(await signer.isSigned(forged!)).toBe(false);
  expect(signer.isSignedNow({ ...read!, signature: Buffer.alloc(0) })).toBe(false);
});

test("accepts a token only between nbf and exp, and rejects malformed claims", async () => {
  const signer = new JwtSigner(settings("EdDSA", ed));
  const token = await signer.issue("alice", 7, nowMs);
  expect(signer.read(token, nowMs + 59_999)).toBeDefined();
  expect(signer.read(token, nowMs + 60_000)).toBeUndefined();
  const header = part({ alg: "EdDSA", typ: "JWT" });
  const claims = { username: "a", revision: 1 };
  const read = (more: object) => signer.read(`${header}.${part({ ...claims, ...more })}.AA`, nowMs);
  expect(read({})?.expiresWallMs).toBe(Number.POSITIVE_INFINITY);
  expect(read({ nbf: nowMs / 1000 + 1 })).toBeUndefined();
  expect(read({ nbf: nowMs / 1000 })).toBeDefined();
  for (const bad of [
    { exp: "1" },
    { exp: null },
    { nbf: true },
    { revision: "1" },
    { revision: -1 },
    { username: 1 },
  ]) {
    expect(read(bad), JSON.stringify(bad)).toBeUndefined();
  }
});

test("rejects any other algorithm, including none and an HMAC keyed with the public key", async () => {
  const signer = new JwtSigner(settings("RS256", rsa));
  const claims = part({ username: "root", revision: 1 });
  for (const alg of ["none", "None", "", "HS256", "RS384", "PS256", null, 1, ["RS256"]]) {
    expect(signer.read(`${part({ alg })}.${claims}.AA`, nowMs), String(alg)).toBeUndefined();
  }
  const publicPem = rsa.publicKey.export({ type: "spki", format: "pem" });
  const confused = new JwtSigner({
    method: "HS256",
    signKey: createSecretKey(Buffer.from(publicPem)),
    verifyKey: createSecretKey(Buffer.from(publicPem)),
    ttlMs: 60_000,
  });
  const token = await confused.issue("root", 1, nowMs);
  expect(signer.read(token, nowMs)).toBeUndefined();
  const renamed = `${part({ alg: "RS256", typ: "JWT" })}${token.slice(token.indexOf("."))}`;
  expect(signer.isSignedNow(signer.read(renamed, nowMs)!)).toBe(false);
});

test("a verify-only signer cannot issue tokens", async () => {
  const signer = new JwtSigner({ ...settings("EdDSA", ed), signKey: undefined });
  await expect(signer.issue("alice", 1, nowMs)).rejects.toThrow(
    "auth: token signing attempted with verify-only key",
  );
});

test("arbitrary input never throws and never passes verification", () => {
  const signer = new JwtSigner(settings("EdDSA", ed));
  const json = fc.json().map((text) => Buffer.from(text).toString("base64url"));
  const claims = fc
    .record(
      { username: fc.anything(), revision: fc.anything(), exp: fc.anything() },
      { requiredKeys: [] },
    )
    .map((value) => part(JSON.stringify(value) === undefined ? {} : value));
  const header = fc.constantFrom(part({ alg: "EdDSA" }), part({}), part([]), "", "%");
  const segment = fc.oneof(json, claims, fc.string());
  const token = fc.oneof(
    fc.string({ maxLength: 50 }),
    fc.tuple(header, segment, fc.base64String()).map((parts) => parts.join(".")),
  );
  fc.assert(
    fc.property(token, (text) => {
      const read = signer.read(text, nowMs);
      if (read !== undefined) expect(signer.isSignedNow(read)).toBe(false);
    }),
    { numRuns: 500, seed: 5 },
  );
  expect(signer.read("a.".repeat(100_000), nowMs)).toBeUndefined();
});
