// The child process of seed-pool.ts. Its argument names the simulation whose seeds it runs.

import type { SeedReport } from "./seed-pool.ts";
import { type Kind, simulations } from "./simulations.ts";

const { run } = simulations[process.argv[2] as Kind];

process.on("message", async (seed: number) => {
  let thrown: string | undefined;
  const onThrown = (error: unknown): undefined => {
    thrown ??= `exception: ${(error as Error).stack ?? error}`;
  };
  process.on("unhandledRejection", onThrown);
  const { violation, counts = {} } = (await run(seed, {}).catch(onThrown)) ?? {};
  // Node reports an unhandled rejection only at the end of the turn.
  await new Promise(setImmediate);
  process.off("unhandledRejection", onThrown);
  const failure = violation ? `${violation.property}: ${violation.text.slice(0, 1000)}` : thrown;
  process.send?.({ seed, failure, counts } satisfies SeedReport);
});
