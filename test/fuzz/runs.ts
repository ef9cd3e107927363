// Sets the length and the seed of the fuzz tests. By default they run a few hundred inputs from a
// fixed seed. PORTAL_FUZZ_RUNS and PORTAL_FUZZ_SEED override the count and the seed.
import type { Parameters } from "fast-check";
import { firstSeed } from "../support/length.ts";

export function fuzzing<Values>(runs: number): Parameters<Values> {
  const { PORTAL_FUZZ_RUNS: wanted, PORTAL_FUZZ_SEED: seed = firstSeed } = process.env;
  return { seed: Number(seed), numRuns: wanted === undefined ? runs : Number(wanted) };
}

/** Timeout of one fuzz test, in milliseconds. */
export const fuzzTimeoutMs = process.env.PORTAL_FUZZ_RUNS === undefined ? 600_000 : 3_600_000;
