// Checks that the cluster simulation is deterministic and that the first seeds pass. `npm run sim -- --ci`
// and the release checks run many more seeds.

import { expect, it, vi } from "vitest";
import { EntryReader } from "../src/store/wal/entry-reader.ts";
import { byLength, isShort } from "../test/support/length.ts";
import { runClusterSeed } from "./cluster.ts";
import { lastTestedSeed } from "./tested-seeds.ts";

const maxSeeds = byLength({ short: 1, full: lastTestedSeed.cluster });

it.skipIf(isShort)("produces the same run for the same seed", async () => {
  const first = await runClusterSeed(7);
  const again = await runClusterSeed(7, { recordsEvents: true });
  expect(again.digest).toBe(first.digest);
  expect(again.counts).toEqual(first.counts);
  expect(again.eventLog.lines().length).toBeGreaterThan(500);
  expect((await runClusterSeed(8)).digest).not.toBe(first.digest);
});

/** The counts of each seed that has run. */
const runs: object[] = [];

it.each(Array.from({ length: maxSeeds }, (_, at) => at + 1))(
  "maintains every cluster invariant under fault injection (seed %i)",
  async (seed) => {
    using backlogReads = vi.spyOn(EntryReader.prototype, "read");
    const { violation, counts } = await runClusterSeed(seed);
    const text = `${violation?.property}: ${violation?.text}`;
    expect(violation, `npm run sim -- --seed ${seed}\n${text}`).toBeUndefined();
    runs.push({ ...counts, backlogReads: backlogReads.mock.calls.length });
  },
);

it.skipIf(isShort)("reaches every kind of event in those seeds", () => {
  const total: Record<string, number> = {};
  for (const [name, count] of runs.flatMap(Object.entries))
    total[name] = (total[name] ?? 0) + count;
  expect(total.ok).toBeGreaterThan(100 * maxSeeds);
  expect(total.unknown).toBeGreaterThan(maxSeeds);
  expect(total.terms).toBeGreaterThan(2 * maxSeeds);
  expect(total.starts).toBeGreaterThan(4 * maxSeeds);
  expect(total.snapshots).toBeGreaterThan(maxSeeds / 6);
  expect(total.backlogReads).toBeGreaterThanOrEqual(Math.ceil(maxSeeds / 20));
  expect(total.permissionRounds).toBeGreaterThan(maxSeeds / 2);
  expect(total.membershipChanges).toBeGreaterThan(maxSeeds / 6);
});

it.skipIf(isShort)("keeps reads linearizable while long commands are being applied", async () => {
  for (let seed = 1; seed <= byLength({ short: 0, full: 2, long: 8 }); seed++) {
    expect(
      (await runClusterSeed(seed, { hasReaders: true })).violation,
      `seed ${seed}`,
    ).toBeUndefined();
  }
});
