// Checks that the simulator finds every bug that is planted in the handling of kept data, and that the
// run which finds it passes without the bug. The bugs that need a search run only at the long length.

import { describe, expect, it } from "vitest";
import { isLong, isShort } from "../../test/support/length.ts";
import { listSweepCases, runSweepCase, runWithoutFaults } from "../data/data-runs.ts";
import { scenarioNamed } from "../data/scenarios.ts";
import { type PlantedDataBug, plantedDataBugs } from "./data-bugs.ts";

/** Returns a function that repeats the first run which violates the bug's property. */
async function findFailingRun({ scenario: name, fault, violates, plant }: PlantedDataBug) {
  const scenario = scenarioNamed(name);
  const removeBug = plant();
  try {
    const cases = fault && (await listSweepCases([scenario])).filter((it) => it.fault === fault);
    const runs = cases?.map((it) => () => runSweepCase(it)) ?? [() => runWithoutFaults(scenario)];
    const seen = new Set<string | undefined>();
    for (const run of runs) {
      const property = (await run()).violation?.property;
      if (violates.test(property ?? "")) return run;
      seen.add(property);
    }
    throw new Error(`no run violates ${violates}; the runs report ${JSON.stringify([...seen])}`);
  } finally {
    removeBug();
  }
}

describe("finds each bug planted in the handling of kept data", () => {
  for (const bug of plantedDataBugs) {
    it.runIf(bug.fault ? isLong : !isShort)(bug.name, async () => {
      const run = await findFailingRun(bug);
      expect((await run()).violation).toBeUndefined();
    });
  }
});
