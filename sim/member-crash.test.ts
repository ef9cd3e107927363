// Runs the first seeds of the single-member crash simulation. `npm run sim -- <seed>` replays one
// seed.

import { expect, it } from "vitest";
import { byLength } from "../test/support/length.ts";
import { type SimulationCounts, simulateCrashes } from "./member-crash.ts";

const replayed = process.env.PORTAL_SIM_SEED;
const maxSeeds = byLength({ short: 5, full: 40, long: 200 });

it("a single member loses no acknowledged write when power fails at any point", async () => {
  const total: SimulationCounts = {
    lives: 0,
    acknowledged: 0,
    refusedForSpace: 0,
    kept: 0,
    lost: 0,
  };
  const seeds = replayed ? [Number(replayed)] : Array.from({ length: maxSeeds }, (_, i) => i + 1);
  for (const seed of seeds) {
    const counts = await simulateCrashes(seed).catch((error: unknown) => {
      throw new Error(`seed ${seed} failed. Replay it with: npm run sim -- ${seed}`, {
        cause: error,
      });
    });
    for (const name of Object.keys(total) as (keyof SimulationCounts)[])
      total[name] += counts[name];
  }
  if (replayed) return;
  // Check coverage: the simulation is only useful if all these events occur in it.
  for (const count of Object.values(total)) expect(count).toBeGreaterThan(maxSeeds / 10);
});
