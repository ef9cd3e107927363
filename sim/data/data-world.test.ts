// Runs each scripted scenario without faults, a sample of the sweep, and the first random seeds.
// `npm run sim -- --sweep` runs every case.

import { expect, it } from "vitest";
import { byLength, isShort } from "../../test/support/length.ts";
import { lastTestedSeed } from "../tested-seeds.ts";
import {
  describeCase,
  listSweepCases,
  runDataSeed,
  runSweepCase,
  runWithoutFaults,
} from "./data-runs.ts";
import { scenarios } from "./scenarios.ts";

const maxSeeds = byLength({ short: 1, full: 15, long: lastTestedSeed.data });
/** These numbers are prime, so that the sample has every kind of fault. */
const strides = byLength({ short: [], full: [757], long: [41, 251] });
/** The deploys of these scenarios crash, or lack their volume. */
const failing = ["failed-deploy", "forgotten-volume"];

it.skipIf(isShort)("produces the same run for the same seed", async () => {
  const first = await runDataSeed(3, { recordsEvents: true });
  const again = await runDataSeed(3, { recordsEvents: true });
  expect(again.eventLog.lines()).toEqual(first.eventLog.lines());
});

it.skipIf(isShort).each(scenarios)("keeps the data in $name without faults", async (scenario) => {
  const { violation, counts } = await runWithoutFaults(scenario);
  expect(violation).toBeUndefined();
  // A scenario whose commands are refused would move no files.
  expect(counts.failedCommands).toBe(failing.includes(scenario.name) ? 1 : 0);
  expect(counts.calls).toBeGreaterThan(10);
});

it.skipIf(isShort)("keeps the data with a fault before a system call", async () => {
  const cases = await listSweepCases();
  for (const [at, one] of cases.entries()) {
    if (strides.every((stride) => at % stride !== 0)) continue;
    const { violation, counts } = await runSweepCase(one);
    const replay = `npm run sim -- --sweep --seed ${at + 1}\n${describeCase(one)}`;
    expect(violation, replay).toBeUndefined();
    expect(counts.faults, replay).toBe(1);
  }
});

it("keeps the data in random scenarios with several faults", async () => {
  const total: Record<string, number> = {};
  for (let seed = 1; seed <= maxSeeds; seed++) {
    const { violation, counts } = await runDataSeed(seed);
    expect(violation, `npm run sim -- --data --seed ${seed}`).toBeUndefined();
    for (const [name, count] of Object.entries(counts)) total[name] = (total[name] ?? 0) + count;
  }
  if (isShort) return;
  expect(total.faults).toBeGreaterThan(2 * maxSeeds);
  expect(total.writes).toBeGreaterThan(20 * maxSeeds);
  expect(total.deploys).toBeGreaterThan(2 * maxSeeds);
  expect(total.restores).toBeGreaterThan(maxSeeds / 10);
});
