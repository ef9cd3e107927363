import { expect, test } from "vitest";
import { prefixEnd, toWireRange } from "./key-range.ts";

test("does not modify a prefix that is passed as a Buffer", () => {
  const prefix = Buffer.from("a/");
  expect(Buffer.from(prefixEnd(prefix)).toString()).toBe("a0");
  expect(prefix.toString()).toBe("a/");
  const { key, rangeEnd } = toWireRange({ prefix });
  expect([Buffer.from(key).toString(), Buffer.from(rangeEnd).toString()]).toEqual(["a/", "a0"]);
});

test.each([
  ["a", [0x62]],
  [Uint8Array.of(1, 0xff), [2]],
  [Uint8Array.of(0xff, 0xff), [0]],
])("computes the range end of the prefix %j", (prefix, end) => {
  expect([...toWireRange({ prefix }).rangeEnd]).toEqual(end);
});
