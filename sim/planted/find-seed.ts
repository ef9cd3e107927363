// Searches for a seed that exposes a planted bug.

export interface SeedSearch {
  /** The bug must be found by a seed between 1 and this number. */
  readonly maxSeeds: number;
  /**
   * A seed that is known to find the bug. It is tried first, to avoid a long search. If a change to
   * the simulation invalidates it, the test prints a replacement.
   */
  readonly likelySeed?: number;
}

/** Resolves to a seed that finds the bug, or to undefined if no seed does. */
export async function findSeed(
  { maxSeeds, likelySeed }: SeedSearch,
  finds: (seed: number) => boolean | Promise<boolean>,
): Promise<number | undefined> {
  if (likelySeed !== undefined && (await finds(likelySeed))) return likelySeed;
  for (let seed = 1; seed <= maxSeeds; seed++) {
    if (!(await finds(seed))) continue;
    if (likelySeed !== undefined)
      process.emitWarning(`likelySeed: ${likelySeed} should now be ${seed}`);
    return seed;
  }
  return undefined;
}
