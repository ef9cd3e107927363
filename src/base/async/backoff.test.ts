import { expect, test } from "vitest";
import { Backoff, backoffDelayMs } from "./backoff.ts";

test("doubles the delay up to the maximum and starts over after a reset", () => {
  const backoff = new Backoff({ initialMs: 100, maxMs: 500 });
  expect([1, 2, 3, 4, 5].map(() => backoff.nextDelayMs())).toEqual([100, 200, 400, 500, 500]);
  backoff.reset();
  expect(backoff.nextDelayMs()).toBe(100);
});

test.each([
  ["half", [150, 300]],
  [0.5, [150, 450]],
  [0, [300, 300]],
] as const)("a jitter of %s spreads the delay over %j", (jitter, bounds) => {
  const rule = { initialMs: 100, factor: 3, maxMs: 1_000, jitter };
  expect([0, 1].map((chance) => backoffDelayMs(rule, 1, () => chance))).toEqual(bounds);
});

test("the delay is still a number after thousands of failures", () => {
  expect([0, 1].map((initialMs) => backoffDelayMs({ initialMs, maxMs: 9 }, 5_000))).toEqual([0, 9]);
});
