import { expect, test } from "vitest";
import { ManualClock } from "../testing/manual-clock.ts";
import { LowPrioritySlicer } from "./low-priority-slicer.ts";

test.each([
  [Number.POSITIVE_INFINITY, 50],
  [5, 26],
  [0, 10],
])("10 ms of work that may sleep before its step %d take %d ms", async (lastStep, tookMs) => {
  const clock = new ManualClock();
  let [steps, endedMs] = [0, 0];
  function* work() {
    while (steps < 10) {
      clock.stall(1);
      steps++;
      yield;
    }
    endedMs = clock.now();
  }
  const done = new LowPrioritySlicer(clock, () => steps < lastStep).run(work());
  while (endedMs === 0) {
    await new Promise((resolve) => setImmediate(resolve));
    if (clock.timers > 0) clock.advance(1);
  }
  await done;
  expect(endedMs).toBe(tookMs);
});
