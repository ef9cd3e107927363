import { expect, test, vi } from "vitest";
import { systemClock } from "./clock.ts";
import { delay } from "./delay.ts";

test("a timer for longer than Node can count does not fire at once", async () => {
  const fire = vi.fn();
  const timer = systemClock.setTimer(30 * 24 * 60 * 60 * 1_000, fire);
  await delay(systemClock, 20);
  timer.cancel();
  expect(fire).not.toHaveBeenCalled();
});
