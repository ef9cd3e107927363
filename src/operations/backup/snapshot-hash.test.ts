import { expect, test } from "vitest";
import { Scenario } from "../salvage/testing/scenario.ts";
import { hashSnapshot } from "./snapshot-hash.ts";

function change(scenario: Scenario): void {
  const { random } = scenario;
  const key = `k${random.below(8)}`;
  const rangeEnd = Buffer.from(random.chance(0.2) ? `k${random.below(8)}` : "");
  if (random.chance(0.7)) scenario.put(key, String(random.uint32()));
  else scenario.run("deleteRange", { key: Buffer.from(key), rangeEnd });
}

/** Schedules a compaction up to `last` at most, and may leave it unfinished. */
async function compact(scenario: Scenario, last: number): Promise<void> {
  const { random, model } = scenario;
  scenario.run("compaction", { revision: Math.max(1, last - random.below(6)) });
  await model.store.flush(scenario.index);
  if (random.chance(0.5)) while (model.store.compactionStep()) await new Promise(setImmediate);
}

test.each([1, 2, 3, 4, 5, 6])("a file has the store's HashKV (seed %i)", async (seed) => {
  const scenario = new Scenario(seed);
  const { store } = scenario.model;
  scenario.put("stays", "here");
  for (let round = 0; round < 8; round++) {
    for (let i = 0; i < 10; i++) change(scenario);
    const [path, revision] = [await scenario.backup(), store.currentRevision];
    const expectSameHash = async () => {
      const found = store.hashKv(revision);
      if ("error" in found) throw new Error(found.error);
      expect(await hashSnapshot(scenario.disk, path, found.compactRevision)).toBe(found.hash);
    };
    await expectSameHash();
    // The store continues while the file is downloaded.
    change(scenario);
    await compact(scenario, revision);
    await expectSameHash();
  }
});

test("no hash is computed where a mismatch would prove nothing", async () => {
  const scenario = new Scenario();
  scenario.put("key", "value");
  scenario.run("deleteRange", { key: Buffer.from("key") });
  scenario.run("compaction", { revision: 3 });
  const path = await scenario.backup();
  await expect(hashSnapshot(scenario.disk, path, 2)).rejects.toThrow("lacks the history");
  await expect(hashSnapshot(scenario.disk, path, 3)).rejects.toThrow("no stable hash");
});
