import { generateKeyPairSync } from "node:crypto";
import { expect, test } from "vitest";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { AuthStore } from "../../auth/auth-store.ts";
import { JwtSigner } from "./jwt-signer.ts";
import { JwtTokenProvider } from "./jwt-token-provider.ts";

const { privateKey, publicKey } = generateKeyPairSync("ed25519");
const signer = new JwtSigner({
  method: "EdDSA",
  signKey: privateKey,
  verifyKey: publicKey,
  ttlMs: 10_000,
});

function world() {
  const clock = new ManualClock();
  const auth = new AuthStore({ stage: () => {} });
  return { clock, auth, kind: new JwtTokenProvider({ auth, clock, signer }) };
}

const requester = { sender: "10.0.0.1" };

test("verifies a token once, accepts it until it expires and keeps its revision", async () => {
  const { clock, auth, kind } = world();
  auth.bumpRevision();
  const token = await kind.issue("alice");
  expect(kind.isUndecided(token)).toBe(true);
  await Promise.all([kind.whenDecided(token, requester), kind.whenDecided(token, requester)]);
  expect(kind.isUndecided(token)).toBe(false);
  const holder = kind.find(token);
  expect(holder).toBe(kind.find(token));
  const info = holder?.use(auth);
  expect(info).toMatchObject({ user: "alice", revision: auth.revision });
  auth.bumpRevision();
  expect(holder?.use(auth)).toBe(info);
  clock.advance(9_999);
  expect(holder?.use(auth)).toBe(info);
  clock.advance(1);
  expect(holder?.use(auth)).toBeUndefined();
  expect(world().kind.isUndecided("a.b.c")).toBe(false);
});

test("rejects a token with a bad signature and remembers the result", async () => {
  const { auth, kind } = world();
  const [header, claims] = (await kind.issue("alice")).split(".");
  const forged = `${header}.${claims}.${Buffer.alloc(64).toString("base64url")}`;
  expect(kind.isUndecided(forged)).toBe(true);
  await kind.whenDecided(forged, requester);
  expect(kind.isUndecided(forged)).toBe(false);
  expect(kind.find(forged)?.use(auth)).toBeUndefined();
});

test("limits a flood of forged tokens from one sender without affecting others", async () => {
  const { kind } = world();
  const [header, claims] = (await kind.issue("alice")).split(".");
  const forged = Array.from({ length: 2000 }, (_, i) => {
    const signature = Buffer.alloc(64);
    signature.writeUInt32BE(i);
    return `${header}.${claims}.${signature.toString("base64url")}`;
  });
  const outcomes = await Promise.allSettled(forged.map((one) => kind.whenDecided(one, requester)));
  const refused = outcomes.filter((one) => one.status === "rejected");
  expect(refused.length).toBeGreaterThan(500);
  expect(String((refused[0] as PromiseRejectedResult).reason)).toContain("too many requests");
  const good = await kind.issue("alice");
  await kind.whenDecided(good, { sender: "10.0.0.2" });
  expect(kind.find(good)).toBeDefined();
});

test("checks the signature of a token that is looked up without having been held", async () => {
  const { auth, kind } = world();
  const token = await kind.issue("alice");
  expect(
    kind.find(token.replace(/[^.]*$/, Buffer.alloc(64).toString("base64url"))),
  ).toBeUndefined();
  expect(kind.find("a.b.c")).toBeUndefined();
  expect(kind.find(token)?.use(auth)?.user).toBe("alice");
});

test.each([
  ["verified", true, 10_000],
  ["refused", false, 256],
])("remembers a limited number of %s tokens", async (_, isSigned, limit) => {
  const stub = { read: () => ({ user: "alice", revision: 1 }), isSigned: async () => isSigned };
  const kind = new JwtTokenProvider({ ...world(), signer: stub as unknown as JwtSigner });
  for (let i = 0; i <= limit; i++) await kind.whenDecided(String(i), requester);
  expect([kind.isUndecided("0"), kind.isUndecided("1")]).toEqual([true, false]);
});
