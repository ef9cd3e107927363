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
