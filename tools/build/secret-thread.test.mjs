import { hashSync, verifySync } from "@node-rs/bcrypt";
import { expect, test, vi } from "vitest";
import { SecretHasher } from "../../src/micro/auth/secret-hasher.ts";

vi.mock("../../src/base/optional-addon.ts", () => ({
  optionalAddon: () => undefined,
  warnOfMissingAddon: () => {},
}));
vi.mock("../../src/micro/auth/secret-thread-source.ts", async () => {
  const { bundleThread } = await import("./bundles.mjs");
  return { secretThreadSource: await bundleThread("src/io/bcrypt/bcrypt-thread") };
});
vi.mock("bcryptjs", () => {
  throw new Error("bcrypt must not run on the main thread");
});

test("without the addon, the service toolkit checks secrets on a thread", async () => {
  const hasher = new SecretHasher();
  expect(verifySync("pässword", await hasher.hash("pässword"))).toBe(true);
  const hashed = hashSync("pässword", 4);
  expect(await hasher.isMatch("pässword", hashed)).toBe(true);
  expect(await hasher.isMatch("password", hashed)).toBe(false);
  expect(await hasher.isMatch("pässword", "x".repeat(60))).toBe(false);
});
