import { expect, test } from "vitest";
import { TimeSlicer } from "./time-slicer.ts";

test.each([
  [0, 1],
  [4, 12],
  [1000, 32],
])(
  "when other work takes %d ms per iteration, a slice has %d steps of 0.25 ms",
  async (othersMs, steps) => {
    let [nowMs, done, doneBefore] = [0, 0, 0];
    const slices: number[] = [];
    const others = () => {
      nowMs += othersMs;
      if (slices.push(done - doneBefore) < 3) setImmediate(others);
      doneBefore = done;
    };
    function* work() {
      while (slices.length < 3) {
        nowMs += 0.25;
        done++;
        yield;
      }
      return "done";
    }
    setImmediate(others);
    expect(await new TimeSlicer({ now: () => nowMs }).run(work())).toBe("done");
    expect(slices).toEqual([1, steps, steps]);
  },
);

test("concurrent jobs share the time that one job would get", async () => {
  let [nowMs, turnStartMs] = [0, 0];
  const clock = { now: () => nowMs };
  const turnsMs: number[] = [];
  const requests = () => {
    turnsMs.push(nowMs - turnStartMs);
    turnStartMs = nowMs;
    nowMs += 4;
    if (turnsMs.length < 20) setImmediate(requests);
  };
  function* work() {
    while (turnsMs.length < 20) {
      nowMs += 0.125;
      yield;
    }
  }
  setImmediate(requests);
  await Promise.all([1, 2, 3].map(() => new TimeSlicer(clock).run(work())));
  expect(turnsMs.at(-1)).toBeGreaterThanOrEqual(7);
  expect(turnsMs.at(-1)).toBeLessThan(8);
});
