// Selects the length of tests that can run for any amount of time. It is "short" in `npm test`,
// "full" in CI or when a test is run by name, and "long" in `npm run test:long`. vitest.config.ts
// recognizes such a test by its import of this file.

const length = process.env.PORTAL_TEST_LENGTH ?? "full";

export const isShort = length === "short";
export const isLong = length === "long";

/** The first seed of a randomized test. Only `npm run test:search` draws new ones. */
export const firstSeed = Number(process.env.PORTAL_TEST_SEED ?? 1);

/** Returns the value for this run's length. `long` defaults to `full`. */
export function byLength<Value>(values: { short: Value; full: Value; long?: Value }): Value {
  if (isShort) return values.short;
  return length === "long" ? (values.long ?? values.full) : values.full;
}

/**
 * Returns how many of a randomized test's `runs` to perform. A short run performs a tenth, and a
 * full-length run a third.
 */
export function scaled(runs: number): number {
  return Math.ceil(runs / byLength({ short: 10, full: 3, long: 1 }));
}

/**
 * The step of a costly loop that interrupts an operation at each of its points. The long form tries
 * every point, and the others a sample.
 */
export const sweepStride = isLong ? 1 : 3;
