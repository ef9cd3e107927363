import { hashSync, verifySync } from "@node-rs/bcrypt";
import { afterAll, expect, test, vi } from "vitest";
import { PasswordWorkers } from "./password-workers.ts";

vi.mock("../../../base/load-addon.ts", () => ({
  loadAddon: () => {
    throw new Error("not installed");
  },
}));

const onMissingAddon = vi.fn();
const workers = new PasswordWorkers(onMissingAddon);
afterAll(() => workers.close());
const requester = { sender: "10.0.0.1" };

test("without the addon, hashes are interchangeable with the addon's", async () => {
  for (const password of ["", "a\0b", "pässword", "\ud800", "ä".repeat(36)]) {
    const bytes = Buffer.from(password);
    expect(verifySync(bytes, await workers.hash(password, 4, requester))).toBe(true);
    expect(await workers.isMatch(password, hashSync(bytes, 4), requester)).toBe(true);
    expect(await workers.isMatch(`x${password}`, hashSync(bytes, 4), requester)).toBe(false);
  }
  expect(onMissingAddon).toHaveBeenCalledOnce();
});

test("without the addon, only 72 bytes count, even if they end inside a character", async () => {
  const password = `${"a".repeat(71)}😀😀`;
  const hash = hashSync(Buffer.from(password).subarray(0, 72), 4);
  expect(await workers.isMatch(password, hash, requester)).toBe(true);
});

test("without the addon, a malformed hash matches nothing", async () => {
  for (const hash of ["", "x".repeat(60), `$2a$99$${"a".repeat(53)}`])
    expect(await workers.isMatch("word", hash, requester)).toBe(false);
});
