import fc from "fast-check";
import { describe, expect, test } from "vitest";
import { KeyRanges, keyAfter } from "./key-ranges.ts";
import type { KeyRange } from "./range-tree.ts";

const key = fc.string({
  unit: fc.constantFrom("\0", "a", "b", "\xff"),
  minLength: 1,
  maxLength: 3,
});
const end = fc.oneof(key, fc.constant(""));
const range = fc.oneof(
  { weight: 2, arbitrary: key.map((start) => ({ start, end: keyAfter(start) })) },
  { weight: 3, arbitrary: fc.record({ start: key, end }) },
);

function holds({ start, end }: KeyRange, one: string): boolean {
  return start <= one && (end === "" || one < end);
}

/**
 * The reference model. A gap can begin only at the start of `wanted` or at the end of a range, so
 * it tests those keys.
 */
function holdsAll(ranges: readonly KeyRange[], wanted: KeyRange): boolean {
  const critical = [wanted.start, ...ranges.map((one) => one.end)];
  return critical
    .filter((one) => one !== "" && holds(wanted, one))
    .every((one) => ranges.some((given) => holds(given, one)));
}

test("contains a key if one of the ranges contains it", () => {
  fc.assert(
    fc.property(fc.array(range, { maxLength: 8 }), key, (ranges, one) => {
      const expected = ranges.some((given) => holds(given, one));
      expect(new KeyRanges(ranges).hasKey(one)).toBe(expected);
    }),
    { seed: 1, numRuns: 3000 },
  );
});

test("contains a range if it contains every key in it", () => {
  fc.assert(
    fc.property(fc.array(range, { maxLength: 8 }), key, end, (ranges, start, end) => {
      fc.pre(end === "" || start < end);
      const expected = holdsAll(ranges, { start, end });
      expect(new KeyRanges(ranges).hasRange(start, end)).toBe(expected);
    }),
    { seed: 2, numRuns: 3000 },
  );
});

describe("an inverted range", () => {
  test("is contained in a single range that contains its start", () => {
    const set = new KeyRanges([{ start: "b", end: "d" }]);
    expect(set.hasRange("c", "a")).toBe(true);
    expect(set.hasRange("c", "c")).toBe(true);
    expect(set.hasRange("d", "a")).toBe(false);
    expect(set.hasRange("a", "a")).toBe(false);
  });

  test("is not contained if etcd's tree search skips the range that contains its start", () => {
    const point = { start: "gce", end: "gceb" };
    const around = { start: "ggb", end: "hbh" };
    const set = new KeyRanges([point, around]);
    expect(set.hasRange("h", "d")).toBe(false);
    expect(set.hasRange("h", "ge")).toBe(true);
    // With the opposite insertion order, the range that contains the start is the root.
    expect(new KeyRanges([around, point]).hasRange("h", "d")).toBe(true);
  });

  test("is never contained if its start is not, regardless of the tree's shape", () => {
    // Roles can hold only non-empty ranges.
    const forward = range.filter((one) => one.end === "" || one.start < one.end);
    fc.assert(
      fc.property(fc.array(forward, { maxLength: 40 }), key, key, (ranges, start, end) => {
        fc.pre(end <= start);
        const set = new KeyRanges(ranges);
        if (set.hasRange(start, end)) expect(set.hasKey(start)).toBe(true);
        expect(set.hasRange(start, start)).toBe(set.hasKey(start));
      }),
      { seed: 3, numRuns: 2000 },
    );
  });
});

test("ignores empty ranges and ranges with an empty start", () => {
  const set = new KeyRanges([
    { start: "", end: "" },
    { start: "d", end: "b" },
  ]);
  for (const one of ["a", "b", "c", "d", "e"]) expect(set.hasKey(one)).toBe(false);
});
