// Checks that the simulator finds every planted scheduler bug, and that the seed which finds it
// passes without the bug. Short test runs skip these tests.

import { describe, expect, it } from "vitest";
import { isShort } from "../../test/support/length.ts";
import { runSchedulerSeed } from "../scheduler/scheduler-world.ts";
import { findSeed } from "./find-seed.ts";
import { type PlantedSchedulerBug, plantedSchedulerBugs } from "./scheduler-bugs.ts";

async function seedsNeeded(bug: PlantedSchedulerBug): Promise<number | undefined> {
  const uproot = bug.plant();
  try {
    return await findSeed(
      bug,
      async (seed) => (await runSchedulerSeed(seed)).violation !== undefined,
    );
  } finally {
    uproot();
  }
}

describe("finds each bug planted in the scheduler", () => {
  for (const bug of plantedSchedulerBugs) {
    it.skipIf(isShort)(bug.name, async () => {
      const needed = await seedsNeeded(bug);
      expect(needed, `not found within ${bug.seedsMax} seeds`).toBeDefined();
      expect((await runSchedulerSeed(needed as number)).violation).toBeUndefined();
    });
  }
});
