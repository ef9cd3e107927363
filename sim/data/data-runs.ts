// Chooses the scenario and the faults of a run.
//
// A *seed* draws both at random. A *case* of the sweep is a scripted scenario with one fault before one
// of its system calls. The cases are numbered, so that the command line can treat them like seeds.

import { Random } from "../../src/base/random.ts";
import { type DataRunResult, runScenario } from "./data-world.ts";
import { drawScenario, scenarios } from "./scenarios.ts";
import { type FaultKind, faultKinds, type Scenario } from "./steps.ts";

export interface DataSeedOptions {
  readonly recordsEvents?: boolean;
}

export interface SweepCase {
  readonly scenario: Scenario;
  readonly fault: FaultKind;
  readonly call: number;
}

/** More faults would reach the limit of rescued directories, beyond which files may be removed. */
const maxFaults = 8;

export function runDataSeed(seed: number, options: DataSeedOptions = {}): Promise<DataRunResult> {
  const random = new Random(seed);
  const scenario = drawScenario(random);
  const rate = random.pick([0.002, 0.01, 0.03]);
  let [count, lastCall] = [0, -Infinity];
  const faults = (call: number) => {
    // A second fault is more likely during the recovery from the first.
    if (count === maxFaults || !random.chance(call - lastCall < 20 ? 0.04 : rate)) return undefined;
    [count, lastCall] = [count + 1, call];
    return random.pick(faultKinds);
  };
  return runScenario(scenario, { ...options, seed, faults });
}

export function runWithoutFaults(
  scenario: Scenario,
  options: DataSeedOptions = {},
): Promise<DataRunResult> {
  return runScenario(scenario, { ...options, seed: 1, faults: () => undefined });
}

/** Lists every fault before every system call. It runs each scenario once, to count the calls. */
export async function listSweepCases(chosen = scenarios): Promise<SweepCase[]> {
  const cases: SweepCase[] = [];
  for (const scenario of chosen) {
    const { calls } = (await runWithoutFaults(scenario)).counts;
    for (let call = 1; call <= calls; call++)
      for (const fault of faultKinds) cases.push({ scenario, fault, call });
  }
  return cases;
}

export function runSweepCase(
  { scenario, fault, call }: SweepCase,
  options: DataSeedOptions = {},
): Promise<DataRunResult> {
  const faults = (at: number) => (at === call ? fault : undefined);
  return runScenario(scenario, { ...options, seed: 1, faults, firstCheckedCall: call });
}

export function describeCase({ scenario, fault, call }: SweepCase): string {
  return `${scenario.name}, ${fault} before call ${call}`;
}
