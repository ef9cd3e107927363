// Every planted bug is found, and the seed that finds it is clean without it. They are looked
// for at full length only.

import { describe, expect, it } from "vitest";
import { isShort } from "../../test/support/length.ts";
import { runClusterSeed } from "../cluster.ts";
import { type PlantedClusterBug, plantedClusterBugs } from "./cluster-bugs.ts";
import { findSeed } from "./find-seed.ts";

/** By a checker, or by a member that does not start with what the bug has left it. */
function isFound(seed: number, bug: PlantedClusterBug): Promise<boolean> {
  return runClusterSeed(seed, bug.options).then(
    ({ violation }) => violation !== undefined,
    () => true,
  );
}

async function seedsNeeded(bug: PlantedClusterBug): Promise<number | undefined> {
  const uproot = bug.plant?.();
  try {
    return await findSeed(bug, (seed) => isFound(seed, bug));
  } finally {
    uproot?.();
  }
}

describe("bugs planted in a cluster are found", () => {
  for (const bug of plantedClusterBugs) {
    it.skipIf(isShort)(bug.name, async () => {
      const needed = await seedsNeeded(bug);
      expect(needed, `not found within ${bug.seedsMax} seeds`).toBeDefined();
      const { faults, hasReaders } = bug.options ?? {};
      expect(
        (await runClusterSeed(needed as number, { faults, hasReaders })).violation,
      ).toBeUndefined();
    });
  }
});
