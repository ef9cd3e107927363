import { expect, test, vi } from "vitest";
import { socketTimers } from "./socket-timers.ts";

const timers = socketTimers();
const sleep = (ms: number) => new Promise((resolve) => timers.setTimeout(resolve, ms));

test("a timeout fires once with its arguments, unless it is cleared", async () => {
  const callback = vi.fn();
  timers.setTimeout(callback, 0, "kept");
  const cleared = timers.setTimeout(callback, 0, "cleared");
  timers.clearTimeout(cleared);
  cleared.refresh();
  await sleep(5);
  expect(callback.mock.calls).toEqual([["kept"]]);
});

test("an interval repeats until its callback clears it", async () => {
  let calls = 0;
  const timer = timers.setInterval(() => ++calls === 3 && timers.clearInterval(timer), 1);
  await expect.poll(() => calls).toBe(3);
  await sleep(5);
  expect(calls).toBe(3);
});

test("only a pending, referenced timer keeps the process alive", () => {
  const count = () => process.getActiveResourcesInfo().length;
  const before = count();
  const timer = timers.setTimeout(() => {}, 60_000);
  expect(count()).toBe(before + 1);
  timer.unref();
  expect(count()).toBe(before);
  timer.ref();
  expect(count()).toBe(before + 1);
  timers.clearTimeout(timer);
  expect(count()).toBe(before);
});
