/**
 * The last seed that each simulation's test runs at long length. `npm run sim -- --ci --rest`
 * continues with the next one.
 */
export const lastTestedSeed = {
  raft: 500,
  raftRepair: 100,
  cluster: 60,
  repair: 20,
  scheduler: 12,
  client: 16,
  view: 16,
  slow: 13,
  data: 30,
  sweep: 0,
} as const;
