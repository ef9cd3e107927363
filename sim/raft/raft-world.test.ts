// Checks that the first seeds of the Raft simulation pass. `npm run sim -- --raft --seeds A..B`
// runs more.

import { expect, it } from "vitest";
import { byLength } from "../../test/support/length.ts";
import { lastTestedSeed } from "../tested-seeds.ts";
import { runRaftSeed } from "./raft-world.ts";

it.each([
  { faults: "fault injection", losesLogs: false, full: 150, long: lastTestedSeed.raft },
  { faults: "log loss", losesLogs: true, full: 40, long: lastTestedSeed.raftRepair },
])("maintains the Raft safety properties under $faults", ({ losesLogs, full, long }) => {
  const maxSeeds = byLength({ short: 16, full, long });
  const flags = losesLogs ? "--raft --repair" : "--raft";
  const total: Record<string, number> = {};
  for (let seed = 1; seed <= maxSeeds; seed++) {
    const { violation, counts } = runRaftSeed(seed, { losesLogs });
    const text = `${violation?.property}: ${violation?.text}`;
    expect(violation, `npm run sim -- ${flags} --seed ${seed}\n${text}`).toBeUndefined();
    for (const [name, count] of Object.entries(counts)) total[name] = (total[name] ?? 0) + count;
  }
  for (const [name, count] of Object.entries(total)) expect(count, name).toBeGreaterThan(maxSeeds);
});

it.each([
  ["a delayed proposal would remove the last voter", 700_002_148],
  ["a removed member keeps campaigning without PreVote", 700_003_312],
])("continues when %s", (_, seed) => {
  expect(runRaftSeed(seed).violation).toBeUndefined();
});
