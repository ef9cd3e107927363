import fc from "fast-check";
import { expect, test } from "vitest";
import { afterAllKeys, IntervalSet } from "./interval-set.ts";

const key = fc.string({ unit: fc.constantFrom("a", "b", "c", "\0", "\xff"), maxLength: 3 });

test("holds exactly the keys of the intervals that were added", () => {
  fc.assert(
    fc.property(fc.array(fc.tuple(key, key), { maxLength: 20 }), fc.array(key), (added, asked) => {
      const set = new IntervalSet();
      for (const [begin, end] of added) set.add(begin, end);
      for (const k of [...asked, ...added.flat()]) {
        expect(set.has(k)).toBe(added.some(([begin, end]) => begin <= k && k < end));
      }
    }),
    { seed: 7, numRuns: 500 },
  );
});

test("covers an interval only if no gap lies within it", () => {
  const set = new IntervalSet();
  set.add("b", "d");
  set.add("d", "f");
  set.add("x", afterAllKeys);
  expect(set.covers("b", "f")).toBe(true);
  expect(set.covers("y", afterAllKeys)).toBe(true);
  expect(set.covers("a", "c")).toBe(false);
  expect(set.covers("e", "y")).toBe(false);
  expect(set.covers("g", "h")).toBe(false);
  expect(set.covers("b", afterAllKeys)).toBe(false);
});
