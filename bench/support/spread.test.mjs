import { expect, test } from "vitest";
import { findRegressions } from "./results.mjs";
import { disagrees, roundsToAdd, summarize } from "./spread.mjs";

const flat = [100, 100, 100, 100, 100];

test("the spread omits just under a quarter at each end", () => {
  expect(summarize([7])).toEqual({ median: 7 });
  expect(summarize([9, 1, 20, 3])).toEqual({ median: 6, low: 1, high: 20 });
  expect(summarize([9, 1, 20, 3, 4])).toEqual({ median: 4, low: 3, high: 9 });
  expect(summarize([1, 2, 3, 4, 5, 6, 7, 8, 9])).toEqual({ median: 5, low: 3, high: 7 });
});

test.for([
  ["a drift that both servers share", [10, 20, 50], [30, 60, 150], false],
  ["ratios just within the limit", [100, 110, 124], flat, false],
  ["ratios just beyond the limit", [100, 110, 126], flat, true],
  ["one outlier in five rounds", [100, 500, 101, 102, 103], flat, false],
  ["two outliers on one side", [100, 500, 101, 400, 103], flat, true],
  ["a single round", [1], [100], false],
  ["a single server", [1, 2, 3], undefined, true],
  ["constant counts with zeros", [0, 0, 0], [2, 2, 2], false],
  ["varying counts with zeros", [0, 0, 0], [0, 2, 2], true],
])("judges %s the same for either side", ([, one, other, expected]) => {
  expect(disagrees({ portal: one, peer: other })).toBe(expected);
  expect(disagrees({ portal: other, peer: one })).toBe(expected);
});

test("adds two rounds only if a figure disagrees and both fit", () => {
  const steady = { portal: flat, peer: flat };
  const unsteady = { ...steady, commit: [50, 100, 200] };
  expect(roundsToAdd([steady], { roundMs: 10, remainingMs: Infinity })).toBe(0);
  expect(roundsToAdd([steady, unsteady], { roundMs: 10, remainingMs: 20 })).toBe(2);
  expect(roundsToAdd([steady, unsteady], { roundMs: 10, remainingMs: 19 })).toBe(0);
});

test.for([
  ["more CPU time", "cpuMicros", [110, 112, 114], flat, true],
  ["a loss within the spread", "cpuMicros", [101, 105, 114], flat, false],
  ["less CPU time", "cpuMicros", [80, 81, 82], flat, false],
  ["a lower rate", "rate", [80, 81, 82], flat, true],
  ["a higher rate", "rate", [110, 112, 114], flat, false],
  ["a small loss in a single round", "value", [120], [100], false],
  ["a large loss in a single round", "value", [130], [100], true],
  ["new failures", "failedCalls", [1, 2, 1], [0, 0, 0], true],
  ["a row that the commit lacks", "value", flat, undefined, false],
])("decides whether to list %s as a regression", ([, figure, portal, commit, expected]) => {
  expect(findRegressions({ Row: { [figure]: { portal, commit } } }).length > 0).toBe(expected);
});
