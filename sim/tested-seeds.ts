/**
 * The last seed that each simulation's test runs at full length. `npm run sim -- --ci --rest`
 * continues with the next one.
 */
export const lastTestedSeed = { raft: 500, cluster: 60, scheduler: 12 } as const;
