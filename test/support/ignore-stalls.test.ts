import { setTimeout } from "node:timers/promises";
import { expect, test, vi } from "vitest";
import { systemClock } from "../../src/io/time/clock.ts";
import { ignoreStalls } from "./ignore-stalls.ts";

ignoreStalls();

test("timers do not advance during a stall, but do while the event loop runs", async () => {
  const [due, cancelled] = [vi.fn(), vi.fn()];
  const timer = systemClock.setTimer(50, cancelled);
  systemClock.setTimer(100, due);
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
  await setTimeout(5);
  expect(due).not.toHaveBeenCalled();
  timer.cancel();
  await expect.poll(() => due).toHaveBeenCalledOnce();
  expect(cancelled).not.toHaveBeenCalled();
});
