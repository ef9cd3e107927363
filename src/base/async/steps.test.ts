import { expect, test } from "vitest";
import { Random } from "../random.ts";
import { radixSortInSteps, runSteps, sortInSteps } from "./steps.ts";

test.each([0, 1, 1024, 1025, 5000])("sorts %i items stably", (length) => {
  const random = new Random(1n);
  const items = Array.from({ length }, (_, place) => ({ place, rank: random.below(50) }));
  const byRank = (a: { rank: number }, b: { rank: number }) => a.rank - b.rank;
  const sorted = items.toSorted(byRank);
  expect(runSteps(sortInSteps(items, byRank))).toEqual(sorted);
  expect(runSteps(sortInSteps([...sorted], byRank))).toEqual(sorted);
});

test("the work per step is bounded regardless of the number of items", () => {
  const random = new Random(1n);
  const items = Array.from({ length: 60_000 }, () => random.below(1e9));
  let compared = 0;
  const compare = (a: number, b: number) => {
    compared++;
    return a - b;
  };
  for (const _ of sortInSteps(items, compare)) {
    expect(compared).toBeLessThan(12_000);
    compared = 0;
  }
  expect(compared).toBe(0);
});

test("a radix sort is stable, and handles every safe integer", () => {
  const keys = [2 ** 53 - 1, 0, 2048, 2 ** 32, 2047, 0, 2 ** 53 - 2, 2 ** 32 - 1, 2048];
  const items = Int32Array.from(keys.keys());
  const sorted = runSteps(radixSortInSteps(items, (at) => keys[at] as number));
  expect([...sorted]).toEqual([1, 5, 4, 2, 8, 7, 3, 6, 0]);
});
