import { expect, test, vi } from "vitest";
import { ManualClock } from "../testing/manual-clock.ts";
import { delay } from "./delay.ts";
import { repeat } from "./repeat.ts";

test("the interval starts when the previous call has finished", async () => {
  const clock = new ManualClock();
  const work = vi.fn(() => delay(clock, 50));
  const timer = repeat(clock, 10, work);
  for (const stepMs of [10, 50, 9]) await clock.pass(stepMs);
  expect(work).toHaveBeenCalledTimes(1);
  await clock.pass(1);
  expect(work).toHaveBeenCalledTimes(2);
  timer.cancel();
});

test("cancelling aborts the call in progress and leaves no timer", async () => {
  const clock = new ManualClock();
  const timer = repeat(clock, 10, (signal) => delay(clock, 50, signal));
  await clock.pass(10);
  expect(clock.timers).toBe(1);
  timer.cancel();
  await clock.pass(0);
  expect(clock.timers).toBe(0);
});
