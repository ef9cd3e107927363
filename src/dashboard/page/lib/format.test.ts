import { expect, test } from "vitest";
import { compact, formatBytes, formatDuration, formatMs, formatPercent } from "./format.ts";

const plain = (text: string) => text.replaceAll("\u202f", " ");

test("formats sizes, times and percentages with three digits and a unit", () => {
  expect([0, 999, 1000, 12_345, 2.5e9].map(formatBytes).map(plain)).toEqual([
    "0 B",
    "999 B",
    "1 KB",
    "12.3 KB",
    "2.5 GB",
  ]);
  expect([0.123, 9.99, 45.67, 812.4, 1500].map(formatMs).map(plain)).toEqual([
    "0.12 ms",
    "9.99 ms",
    "45.7 ms",
    "812 ms",
    "1.5 s",
  ]);
  expect([0.004, 0.0512, 0.5, 2.2].map(formatPercent).map(plain)).toEqual([
    "0.4 %",
    "5.1 %",
    "50 %",
    "220 %",
  ]);
  expect([3, 1234, 12_345, 2.5e6].map(compact)).toEqual(["3", "1,234", "12.3k", "2.5M"]);
});

test("formats durations with at most two units", () => {
  const minute = 60_000;
  expect(
    [900, 90_000, 5 * minute, 60 * minute, 125 * minute, 1500 * minute]
      .map(formatDuration)
      .map(plain),
  ).toEqual(["1 s", "90 s", "5 min", "1 h", "2 h 5 min", "1 d 1 h"]);
});
