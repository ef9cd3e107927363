// Compares RangeCopier with Buffer.copy.

import { expect, test } from "vitest";
import { RangeCopier } from "./range-copier.ts";

test("copies exactly the range, at any length and alignment, while the buffers change", () => {
  const bytes = Buffer.from(Array.from({ length: 400 }, (_, at) => at * 37));
  const sources = [bytes, bytes.subarray(3)];
  const targets = [Buffer.alloc(400), Buffer.alloc(405).subarray(5)];
  const copier = new RangeCopier();
  for (let length = 0; length < 300; length++) {
    const source = sources[Math.floor(length / 7) % 2] as Buffer;
    const target = (targets[Math.floor(length / 5) % 2] as Buffer).fill(0);
    const [start, at] = [length % 11, length % 13];
    const expected = Buffer.alloc(400);
    source.copy(expected, at, start, start + length);
    expect(copier.copy(source, start, start + length, target, at)).toBe(at + length);
    expect(target.toString("hex")).toBe(expected.toString("hex"));
  }
});
