// Checks that the first seeds with damaged files pass. `npm run sim -- --repair --seeds A..B` runs more.

import { expect, it } from "vitest";
import { byLength, isShort } from "../../test/support/length.ts";
import { runClusterSeed } from "../cluster.ts";
import { lastTestedSeed } from "../tested-seeds.ts";

const maxSeeds = byLength({ short: 1, full: 12, long: lastTestedSeed.repair });

it.skipIf(isShort)("repeats the same damage and repairs for the same seed", async () => {
  const first = await runClusterSeed(1, { repair: {} });
  const again = await runClusterSeed(1, { repair: {}, recordsEvents: true });
  expect([again.digest, again.counts]).toEqual([first.digest, first.counts]);
});

it("loses nothing and heals whenever a sound copy of every write remains", async () => {
  const total: Record<string, number> = {};
  for (let seed = 1; seed <= maxSeeds; seed++) {
    const { violation, counts } = await runClusterSeed(seed, { repair: {} });
    expect(violation, `npm run sim -- --repair --seed ${seed}`).toBeUndefined();
    for (const [name, count] of Object.entries(counts)) total[name] = (total[name] ?? 0) + count;
  }
  if (isShort) return;
  const targets = ["tail", "segment", "vote", "table", "manifest", "directory"];
  const methods = ["flip", "zero", "truncate", "delete", "putBack", "revert"];
  const damages = [...targets, ...methods, "running", "stopped"].map((name) => `damage.${name}`);
  const scenarios = [
    "bareMajority",
    "witnessInQuorum",
    "forgottenVote",
    "powerCut",
    "duringRepair",
  ];
  expect([...damages, ...scenarios].filter((name) => !total[name])).toEqual([]);
  expect(total["repaired.log"]).toBeGreaterThan(maxSeeds);
  expect(total["repaired.database"]).toBeGreaterThan(maxSeeds / 3);
  // An oracle that excused most runs would prove little.
  expect(total["outlook.heals"]).toBeGreaterThan(0.6 * maxSeeds);
});

// Few of the seeds above keep the initial membership, which the availability oracle requires.
it.skipIf(isShort)("serves while a minority is away, and seldom needs an excuse", async () => {
  const repair = { scenarios: ["powerCut"], checksAvailability: true } as const;
  const seeds = byLength({ short: 0, full: 3, long: 10 });
  let [served, excused] = [0, 0];
  for (let seed = 1; seed <= seeds; seed++) {
    const { violation, counts } = await runClusterSeed(seed, { faults: ["wallClock"], repair });
    expect(violation, `seed ${seed}`).toBeUndefined();
    served += counts["availability.served"] ?? 0;
    excused += counts["availability.excused"] ?? 0;
  }
  expect(served).toBeGreaterThan(2 * excused + seeds / 2);
});

it("heals damage to the databases of all members", async () => {
  const seeds = byLength({ short: 1, full: 3, long: 8 });
  let rebuilds = 0;
  for (let seed = 1; seed <= seeds; seed++) {
    const repair = { scenarios: ["allDatabases"], limit: "heals" } as const;
    const { violation, counts } = await runClusterSeed(2 * seed - 1, { repair });
    expect(violation, `seed ${2 * seed - 1}`).toBeUndefined();
    rebuilds += counts.rebuilds ?? 0;
  }
  if (!isShort) expect(rebuilds).toBeGreaterThan(seeds * (3 / 8));
});
