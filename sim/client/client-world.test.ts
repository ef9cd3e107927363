// Checks that the client simulation is deterministic and that the first seeds pass. More seeds run
// with `npm run sim -- --ci`.

import { expect, it } from "vitest";
import { byLength, isLong, isShort } from "../../test/support/length.ts";
import { lastTestedSeed } from "../tested-seeds.ts";
import { runClientSeed } from "./client-world.ts";

const maxSeeds = byLength({ short: 1, full: 10, long: lastTestedSeed.client });
/** Most calls outlast the faults of a seed. With this one, dozens fail. */
const seedWithFailures = 17;

it.skipIf(isShort).each(isLong ? [1, 9] : [9])(
  "produces the same run each time for seed %i",
  async (seed) => {
    const first = await runClientSeed(seed, { recordsEvents: true });
    const again = await runClientSeed(seed, { recordsEvents: true });
    expect(again.eventLog.lines()).toEqual(first.eventLog.lines());
    expect(again.counts).toEqual(first.counts);
  },
);

it("keeps the client's rules while members crash and pause, and requests arrive late", async () => {
  const total: Record<string, number> = {};
  const seeds = Array.from({ length: maxSeeds }, (_, at) => at + 1);
  for (const seed of isShort ? seeds : [...seeds, seedWithFailures]) {
    const { violations, counts } = await runClientSeed(seed);
    expect(violations, `npm run sim -- --client --seed ${seed}`).toEqual([]);
    for (const [name, count] of Object.entries(counts)) total[name] = (total[name] ?? 0) + count;
  }
  if (isShort) return;
  // Faults must hit many calls but not most, because fewer rules apply to a disturbed call.
  expect(total.disturbed).toBeGreaterThan(10 * maxSeeds);
  expect(total.disturbed).toBeLessThan(Number(total.calls) / 2);
  for (const name of ["failed", "combined", "releases", "faults", "logins"])
    expect(total[name], name).toBeGreaterThan(maxSeeds);
});
