import { expect, test, vi } from "vitest";
import { preciseWallClock, systemClock } from "./clock.ts";
import { delay } from "./delay.ts";

test("a timer for longer than Node can count does not fire at once", async () => {
  const fire = vi.fn();
  const timer = systemClock.setTimer(30 * 24 * 60 * 60 * 1_000, fire);
  await delay(systemClock, 20);
  timer.cancel();
  expect(fire).not.toHaveBeenCalled();
});

test("the time of logs has fractions, and is right after the machine has slept", () => {
  let [steadyMs, wallMs] = [0, 1000];
  const now = preciseWallClock({ now: () => steadyMs, wallNow: () => wallMs });
  steadyMs += 0.5;
  expect(now()).toBe(1000.5);
  wallMs += 60_000;
  expect(now()).toBe(61_000);
});
