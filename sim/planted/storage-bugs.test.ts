import { expect, onTestFinished, test } from "vitest";
import { runStorageSeed } from "../storage.ts";
import { storageBugs } from "./storage-bugs.ts";

// Checks that the simulator finds every planted storage bug. sim/storage.test.ts shows that the
// same seeds pass without a bug.
test.each(Object.entries(storageBugs))("finds the planted bug: %s", async (_, plant) => {
  onTestFinished(plant());
  const search = async () => {
    for (let seed = 1; seed <= 30; seed++) await runStorageSeed(seed);
  };
  await expect(search()).rejects.toThrow();
});
