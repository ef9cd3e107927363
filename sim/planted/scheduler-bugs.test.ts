// Checks that the simulator finds every planted scheduler bug, and that the seed which finds it
// passes without the bug. These tests check the simulator and not the product, so they run only
// at the long length, as in `npm run test:release`.

import { describe, expect, it } from "vitest";
import { isLong } from "../../test/support/length.ts";
import { runSchedulerSeed } from "../scheduler/scheduler-world.ts";
import { findSeed } from "./find-seed.ts";
import { type PlantedSchedulerBug, plantedSchedulerBugs } from "./scheduler-bugs.ts";

async function findFailingSeed(bug: PlantedSchedulerBug): Promise<number | undefined> {
  const removeBug = bug.plant();
  try {
    return await findSeed(
      bug,
      async (seed) => (await runSchedulerSeed(seed)).violation !== undefined,
    );
  } finally {
    removeBug();
  }
}

describe("finds each bug planted in the scheduler", () => {
  for (const bug of plantedSchedulerBugs) {
    it.runIf(isLong)(bug.name, async () => {
      const failingSeed = await findFailingSeed(bug);
      expect(failingSeed, `not found within ${bug.maxSeeds} seeds`).toBeDefined();
      expect((await runSchedulerSeed(failingSeed as number)).violation).toBeUndefined();
    });
  }
});
