// Checks Raft's safety properties and read indexes under random schedules. A failure reports its
// seed. To reproduce it, run `new Chaos(seed)` for the same number of steps.

import { describe, expect, it } from "vitest";
import { scaled } from "../../../test/support/length.ts";
import { Chaos } from "./testing/chaos.ts";

const seeds = scaled(25);
const steps = 8_000;

describe("a group under random schedules", () => {
  it("preserves the safety properties and converges once the faults stop", () => {
    let reads = 0;
    let commits = 0;
    for (let seed = 1; seed <= seeds; seed++) {
      const chaos = new Chaos(seed);
      try {
        chaos.run(steps);
        chaos.heal();
      } catch (error) {
        throw new Error(`seed ${seed}, ${steps} steps`, { cause: error });
      }
      reads += chaos.checker.readsAnswered;
      commits += chaos.checker.commitIndex;
    }
    // Guard against schedules that pass only because they make no progress.
    expect(reads).toBeGreaterThan(40 * seeds);
    expect(commits).toBeGreaterThan(120 * seeds);
  });
});
