// Checks that the simulator finds every planted Raft bug, and that the seed which finds it passes
// without the bug. Short test runs skip the bugs that need many seeds.

import { describe, expect, it } from "vitest";
import { isShort } from "../../test/support/length.ts";
import { runRaftSeed } from "../raft/raft-world.ts";
import { findSeed } from "./find-seed.ts";
import { type PlantedRaftBug, plantedRaftBugs } from "./raft-bugs.ts";

const maxQuickSeeds = 100;

async function seedsNeeded(bug: PlantedRaftBug): Promise<number | undefined> {
  const { plant, memberClass } = bug;
  const uproot = plant?.();
  try {
    return await findSeed(
      bug,
      (seed) => runRaftSeed(seed, memberClass ? { memberClass } : {}).violation !== undefined,
    );
  } finally {
    uproot?.();
  }
}

describe("finds each bug planted in a Raft group", () => {
  for (const bug of plantedRaftBugs) {
    it.skipIf(bug.seedsMax > maxQuickSeeds && isShort)(bug.name, async () => {
      const needed = await seedsNeeded(bug);
      expect(needed, `not found within ${bug.seedsMax} seeds`).toBeDefined();
      expect(runRaftSeed(needed as number).violation).toBeUndefined();
    });
  }
});
