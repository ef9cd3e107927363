import { expect, test, vi } from "vitest";
import { preciseWallClock, systemClock } from "./clock.ts";
import { delay } from "./delay.ts";

test("a timer beyond Node's maximum delay does not fire immediately", async () => {
  const fire = vi.fn();
  const timer = systemClock.setTimer(30 * 24 * 60 * 60 * 1_000, fire);
  await delay(systemClock, 20);
  timer.cancel();
  expect(fire).not.toHaveBeenCalled();
});

test("the precise wall clock has fractions and is correct after a suspend", () => {
  let [steadyMs, wallMs] = [0, 1000];
  const now = preciseWallClock({ now: () => steadyMs, wallNow: () => wallMs });
  steadyMs += 0.5;
  expect(now()).toBe(1000.5);
  wallMs += 60_000;
  expect(now()).toBe(61_000);
});
