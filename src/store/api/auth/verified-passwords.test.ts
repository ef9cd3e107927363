import { expect, test } from "vitest";
import { VerifiedPasswords } from "./verified-passwords.ts";

test("matches only the same password with the same hash", () => {
  const verified = new VerifiedPasswords();
  verified.add("hash of alice", "secret");
  expect(verified.has("hash of alice", "secret")).toBe(true);
  expect(verified.has("hash of alice", "secreT")).toBe(false);
  expect(verified.has("hash of alice", "")).toBe(false);
  expect(verified.has("a new hash of alice", "secret")).toBe(false);
  expect(verified.has("hash of alice\0", "secret")).toBe(false);
});

test("evicts the oldest entry at the size limit", () => {
  const verified = new VerifiedPasswords();
  for (let i = 0; i <= 10_000; i++) verified.add(`hash ${i}`, "secret");
  expect(verified.has("hash 0", "secret")).toBe(false);
  expect(verified.has("hash 10000", "secret")).toBe(true);
});
