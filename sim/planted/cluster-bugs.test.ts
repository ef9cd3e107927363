// Checks that the simulator finds every planted cluster bug, and that the seed which finds it
// passes without the bug. These tests check the simulator and not the product, so they run only
// at the long length, as in `npm run test:release`.

import { describe, expect, it } from "vitest";
import { isLong } from "../../test/support/length.ts";
import { runClusterSeed } from "../cluster.ts";
import { type PlantedClusterBug, plantedClusterBugs } from "./cluster-bugs.ts";
import { findSeed } from "./find-seed.ts";
import { plantedRepairBugs } from "./repair-bugs.ts";

/**
 * Returns true if a checker reports a violation, or if the bug makes the run throw, for example
 * because a member cannot restart.
 */
function isFound(seed: number, bug: PlantedClusterBug): Promise<boolean> {
  return runClusterSeed(seed, bug.options).then(
    ({ violation }) => violation !== undefined,
    () => true,
  );
}

async function findFailingSeed(bug: PlantedClusterBug): Promise<number | undefined> {
  const removeBug = bug.plant?.();
  try {
    return await findSeed(bug, (seed) => isFound(seed, bug));
  } finally {
    removeBug?.();
  }
}

describe("finds each bug planted in a cluster", () => {
  // Many bugs are found by the same seed, and its run without a bug is deterministic.
  const passedRuns = new Set<string>();
  for (const bug of [...plantedClusterBugs, ...plantedRepairBugs]) {
    it.runIf(isLong)(bug.name, async () => {
      const failingSeed = await findFailingSeed(bug);
      expect(failingSeed, `not found within ${bug.maxSeeds} seeds`).toBeDefined();
      const { faults, hasReaders, repair } = bug.options ?? {};
      const run = JSON.stringify([failingSeed, faults, hasReaders, repair]);
      if (passedRuns.has(run)) return;
      expect(
        (await runClusterSeed(failingSeed as number, { faults, hasReaders, repair })).violation,
      ).toBeUndefined();
      passedRuns.add(run);
    });
  }
});
