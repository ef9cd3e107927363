import { crc32c as native } from "@node-rs/crc32";
import { expect, test, vi } from "vitest";
import { hasNativeCrc32c, updateCrc32c, updateCrc32cView } from "./crc32c.ts";

vi.mock("../load-addon.ts", () => ({
  loadAddon: () => {
    throw new Error("not installed");
  },
}));

test("without the addon, long inputs have the same checksums", () => {
  expect(hasNativeCrc32c).toBe(false);
  const bytes = Uint8Array.from({ length: 5_000 }, (_, at) => (at * at) % 251).subarray(3);
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.length);
  for (const end of [406, 407, 806, 807, 4_997]) {
    const expected = native(bytes.subarray(7, end), 0xdead_beef);
    expect(updateCrc32c(0xdead_beef, bytes, 7, end)).toBe(expected);
    expect(updateCrc32cView(0xdead_beef, view, 7, end)).toBe(expected);
  }
});
