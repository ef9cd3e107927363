// Checks that the simulator finds every planted client bug, and that the seed which finds it passes
// without the bug. These tests check the simulator and not the product, so they run only at the long
// length, as in `npm run test:release`.

import { describe, expect, it } from "vitest";
import { isLong } from "../../test/support/length.ts";
import { runClientSeed } from "../client/client-world.ts";
import { plantedClientBugs } from "./client-bugs.ts";
import { findSeed } from "./find-seed.ts";

describe("finds each bug planted in the client", () => {
  for (const bug of plantedClientBugs) {
    it.runIf(isLong)(bug.name, async () => {
      const removeBug = bug.plant();
      const failingSeed = await findSeed(bug, async (seed) =>
        (await runClientSeed(seed)).violations.some(({ property }) => property === bug.breaks),
      ).finally(removeBug);
      expect(failingSeed, `not found within ${bug.maxSeeds} seeds`).toBeDefined();
      expect((await runClientSeed(failingSeed as number)).violations).toEqual([]);
    });
  }
});
