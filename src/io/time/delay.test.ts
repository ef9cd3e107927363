import { expect, test } from "vitest";
import { ManualClock } from "../testing/manual-clock.ts";
import type { Clock } from "./clock.ts";
import { settlesWithin } from "./delay.ts";

test("gives up after the limit", async () => {
  const clock = new ManualClock();
  const outcome = settlesWithin(clock, 100, new Promise(() => {}));
  for (let step = 0; step < 10; step++) await clock.pass(25);
  expect(await outcome).toBe(false);
});

test("waits for an answer that is read just after an overdue timer has fired", async () => {
  const due: (() => void)[] = [];
  const clock: Clock = {
    now: () => 0,
    wallNow: () => 0,
    setTimer(_, callback) {
      due.push(callback);
      return { cancel() {} };
    },
  };
  const outcome = settlesWithin(clock, 100, new Promise(setImmediate));
  for (const callback of due.splice(0)) callback();
  expect(await outcome).toBe(true);
});
