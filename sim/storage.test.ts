import { expect, test } from "vitest";
import { byLength } from "../test/support/length.ts";
import { diskErrors, runStorageSeed, StorageWorld } from "./storage.ts";

const seeds = byLength({ short: 3, full: 100, long: 3000 });

test("keeps every acknowledged commit under disk faults", async () => {
  for (let seed = 1; seed <= seeds; seed++) {
    await expect(runStorageSeed(seed), `seed ${seed}`).resolves.toBeUndefined();
  }
});

test.each([...diskErrors, "power loss"])(
  "loses no data when %s occurs at any step of a commit or compaction",
  async (fault) => {
    let step = 0;
    for (let didFail = true; didFail; step += byLength({ short: 37, full: 1 })) {
      const world = new StorageWorld(7);
      await world.open();
      const isPowerLoss = fault === "power loss";
      const hasFaultOccurred = world.failAt(step, isPowerLoss ? "EIO" : fault, isPowerLoss);
      await world.work(12);
      didFail = hasFaultOccurred();
      await world.restart(true);
      await world.finish();
    }
    expect(step).toBeGreaterThan(80);
  },
);
