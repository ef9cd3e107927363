import { expect, test } from "vitest";
import { byLength } from "../test/support/length.ts";
import { diskErrors, runStorageSeed, StorageWorld } from "./storage.ts";

const seeds = byLength({ short: 3, full: 30, long: 3000 });

test("keeps every acknowledged commit under disk faults", async () => {
  for (let seed = 1; seed <= seeds; seed++) {
    await expect(runStorageSeed(seed), `seed ${seed}`).resolves.toBeUndefined();
  }
});

test.each([...diskErrors, "power loss"])(
  "loses no data when %s occurs at any step of a commit or compaction",
  async (fault) => {
    // At full length, the errors take turns, so that each step meets one of them and a power loss.
    const turn = diskErrors.indexOf(fault);
    const stride = byLength({ short: 37, full: turn < 0 ? 1 : diskErrors.length, long: 1 });
    let step = byLength({ short: 0, full: Math.max(0, turn), long: 0 });
    for (let didFail = true; didFail; step += stride) {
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
