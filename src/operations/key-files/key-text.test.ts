import fc from "fast-check";
import { expect, test } from "vitest";
import { keyBytes, keyText } from "./key-text.ts";

test("round-trips any key through its text form", () => {
  const keys = fc.oneof(
    fc.uint8Array({ maxLength: 40 }),
    fc
      .array(fc.integer({ min: 0, max: 0x10ffff }), { maxLength: 20 })
      .map((points) => new TextEncoder().encode(String.fromCodePoint(...points))),
  );
  fc.assert(
    fc.property(keys, (key) => {
      expect(keyBytes(keyText(key))).toEqual(new Uint8Array(key));
    }),
  );
});

test("leaves printable characters unchanged and escapes invisible ones", () => {
  const text = (key: string) => keyText(new TextEncoder().encode(key));
  expect(text("app/größe/日本")).toBe("app/größe/日本");
  expect(text("a\u202eb")).toBe("a\\xe2\\x80\\xaeb");
  expect(text("a\\b\n")).toBe("a\\\\b\\x0a");
  expect(keyBytes("a\\q")).toBeUndefined();
});
