// Lists the simulations that `npm run sim` can run.

import type { Violation } from "./checkers/history.ts";
import { runClientSeed } from "./client/client-world.ts";
import { runClientViewSeed } from "./client-view/client-view.ts";
import { runClusterSeed } from "./cluster.ts";
import {
  describeCase,
  listSweepCases,
  runDataSeed,
  runSweepCase,
  type SweepCase,
} from "./data/data-runs.ts";
import type { EventLog } from "./event-log.ts";
import { runRaftSeed } from "./raft/raft-world.ts";
import { runSchedulerSeed } from "./scheduler/scheduler-world.ts";
import { runSlowSeed } from "./slow/slow-world.ts";
import type { lastTestedSeed } from "./tested-seeds.ts";

export type Kind = keyof typeof lastTestedSeed;
export type Preset = "ci" | "release" | "long";

interface Simulation {
  /** The flags that select the simulation. */
  readonly flags: readonly string[];
  /** The number of seeds in each preset. */
  readonly seeds: Readonly<Record<Preset, number>>;
  run(seed: number, options: SeedOptions): Promise<SeedResult>;
}

interface SeedOptions {
  readonly recordsEvents?: boolean;
}

interface SeedResult {
  readonly violation: Violation | undefined;
  readonly eventLog: EventLog;
  readonly counts: object;
}

export const simulations: Readonly<Record<Kind, Simulation>> = {
  raft: {
    flags: ["--raft"],
    seeds: { ci: 2000, release: 3000, long: 6000 },
    run: async (seed, options) => runRaftSeed(seed, options),
  },
  raftRepair: {
    flags: ["--raft", "--repair"],
    seeds: { ci: 1000, release: 2000, long: 6000 },
    run: async (seed, options) => runRaftSeed(seed, { ...options, losesLogs: true }),
  },
  cluster: { flags: [], seeds: { ci: 150, release: 400, long: 2000 }, run: runClusterSeed },
  repair: {
    flags: ["--repair"],
    seeds: { ci: 80, release: 300, long: 2000 },
    run: (seed, options) => runClusterSeed(seed, { ...options, repair: {} }),
  },
  scheduler: {
    flags: ["--scheduler"],
    seeds: { ci: 150, release: 600, long: 2000 },
    run: runSchedulerSeed,
  },
  client: { flags: ["--client"], seeds: { ci: 150, release: 500, long: 3000 }, run: runClientSeed },
  view: { flags: ["--view"], seeds: { ci: 64, release: 320, long: 1600 }, run: runClientViewSeed },
  slow: { flags: ["--slow"], seeds: { ci: 26, release: 78, long: 780 }, run: runSlowSeed },
  data: { flags: ["--data"], seeds: { ci: 200, release: 2000, long: 10_000 }, run: runDataSeed },
  sweep: {
    flags: ["--sweep"],
    seeds: { ci: 0, release: 0, long: Number.POSITIVE_INFINITY },
    run: runNumberedCase,
  },
};

const sweep: { cases?: Promise<SweepCase[]> } = {};
export const sweepCases = (): Promise<SweepCase[]> => (sweep.cases ??= listSweepCases());

async function runNumberedCase(number: number, options: SeedOptions): Promise<SeedResult> {
  const chosen = (await sweepCases())[number - 1];
  if (!chosen) throw new Error(`the sweep has ${(await sweepCases()).length} cases`);
  const { violation, ...result } = await runSweepCase(chosen, options);
  const text = `${violation?.text} (${describeCase(chosen)})`;
  return { ...result, violation: violation && { ...violation, text } };
}
