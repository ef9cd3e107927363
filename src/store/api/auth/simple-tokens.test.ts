import { expect, test } from "vitest";
import { AuthStore } from "../../auth/auth-store.ts";
import { SimpleTokens } from "./simple-tokens.ts";

const store = new AuthStore({ stage: () => {} });
const limits = { ttlMs: 1000, maxTokens: 10, manyPerUser: 3 };

test("using a token restarts its TTL, and an unused token expires", () => {
  const tokens = new SimpleTokens(limits);
  tokens.assign("a", "alice", "", 0);
  tokens.assign("b", "bob", "", 0);
  const [a, b] = [tokens.find("a"), tokens.find("b")];
  for (let nowMs = 900; nowMs < 10_000; nowMs += 900) {
    expect(a?.use(store)?.user, String(nowMs)).toBe("alice");
    tokens.sweep(nowMs);
  }
  expect(b?.use(store)).toBeUndefined();
  expect(tokens.find("b")).toBeUndefined();
  tokens.sweep(12_000);
  expect(a?.use(store)).toBeUndefined();
  expect(tokens.size).toBe(0);
});

test("at the limit, evicts the oldest token of a user who has many, or else the oldest overall", () => {
  const tokens = new SimpleTokens(limits);
  tokens.assign("first", "alice", "", 0);
  for (let i = 0; i < 100; i++) tokens.assign(`b${i}`, "bob", "", i);
  expect(tokens.size).toBe(10);
  expect(tokens.find("first")).toBeDefined();
  expect(tokens.find("b99")).toBeDefined();
  tokens.assign("c", "carol", "", 200);
  expect(tokens.find("first")).toBeUndefined();
  expect(tokens.size).toBe(10);
});

test("returns the same AuthInfo object until the auth store changes", () => {
  const auth = new AuthStore({ stage: () => {} });
  const tokens = new SimpleTokens(limits);
  tokens.assign("a", "alice", "", 0);
  const token = tokens.find("a");
  const before = token?.use(auth);
  expect(token?.use(auth)).toBe(before);
  auth.bumpRevision();
  expect(token?.use(auth)?.revision).toBe(auth.revision);
});
