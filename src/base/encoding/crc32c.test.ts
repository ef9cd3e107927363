import { crc32c as native } from "@node-rs/crc32";
import { expect, test } from "vitest";
import { Random } from "../random.ts";
import { concatCrc32c, updateCrc32c, updateCrc32cView } from "./crc32c.ts";

test("produces the standard's check value", () => {
  expect(updateCrc32c(0, Buffer.from("123456789"))).toBe(0xe306_9283);
  expect(updateCrc32c(0, Buffer.alloc(0))).toBe(0);
});

test("all three implementations agree for any length, offset and initial value", () => {
  const random = new Random(5);
  const source = random.bytes(4096);
  const view = new DataView(source.buffer, source.byteOffset, source.length);
  for (let i = 0; i < 2000; i++) {
    const start = random.below(64);
    const length = random.chance(0.8) ? random.below(64) : random.below(2000);
    const crc = random.chance(0.5) ? 0 : random.uint32();
    const expected = native(source.subarray(start, start + length), crc);
    expect(updateCrc32c(crc, source, start, start + length)).toBe(expected);
    expect(updateCrc32cView(crc, view, start, start + length)).toBe(expected);
  }
});

test("an incremental checksum equals the checksum of the whole", () => {
  const source = new Random(6).bytes(1000);
  let crc = 0;
  for (let at = 0; at < 1000; at += 77)
    crc = updateCrc32c(crc, source, at, Math.min(1000, at + 77));
  expect(crc).toBe(updateCrc32c(0, source));
});

test.each([0, 1, 400, 8191, 8192, 8193, 3_000_001])(
  "concatenates a checksum of %i bytes",
  (bytes) => {
    const [a, b] = [updateCrc32c(0, Buffer.from("first")), Buffer.alloc(bytes, "second")];
    expect(concatCrc32c(a, updateCrc32c(0, b), bytes)).toBe(updateCrc32c(a, b));
  },
);

test("concatenates checksums of more than 4 GiB", () => {
  let stepwise = 12_345;
  for (let part = 0; part < 2000; part++) stepwise = concatCrc32c(stepwise, 0, 3_000_001);
  expect(concatCrc32c(12_345, 0, 2000 * 3_000_001)).toBe(stepwise);
});
