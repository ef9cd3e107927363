// Checks that the scheduler simulation is deterministic and that the first seeds pass. CI runs many
// more seeds with `npm run sim -- --ci`.

import { expect, it } from "vitest";
import { byLength, isShort } from "../../test/support/length.ts";
import { lastTestedSeed } from "../tested-seeds.ts";
import { runSchedulerSeed } from "./scheduler-world.ts";

const maxSeeds = byLength({ short: 1, full: 5, long: lastTestedSeed.scheduler });

it.skipIf(isShort)("produces the same run for the same seed", async () => {
  const first = await runSchedulerSeed(3, { recordsEvents: true });
  const again = await runSchedulerSeed(3, { recordsEvents: true });
  expect(again.counts).toEqual(first.counts);
  expect(again.eventLog.lines()).toEqual(first.eventLog.lines());
});

it("never runs a slot twice under fault injection, and converges after healing", async () => {
  const total: Record<string, number> = {};
  for (let seed = 1; seed <= maxSeeds; seed++) {
    const { violation, counts } = await runSchedulerSeed(seed);
    const text = `${violation?.property}: ${violation?.text}`;
    expect(violation, `npm run sim -- --scheduler --seed ${seed}\n${text}`).toBeUndefined();
    for (const [name, count] of Object.entries(counts)) total[name] = (total[name] ?? 0) + count;
  }
  if (isShort) return;
  // Check coverage: the simulation is only useful if all these events occur in it.
  expect(total.processes).toBeGreaterThan(30 * maxSeeds);
  expect(total.faults).toBeGreaterThan(10 * maxSeeds);
  expect(total.planners).toBeGreaterThan(2 * maxSeeds);
  expect(total.runs).toBeGreaterThan(10 * maxSeeds);
});
