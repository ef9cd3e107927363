// One process runs thousands of seeds, so nothing global may refer to the members of a finished one.

import { setImmediate as nextTurn } from "node:timers/promises";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { expect, it } from "vitest";
import { runClusterSeed } from "./cluster.ts";

it("frees the members of a finished seed, including those that crashed", async () => {
  setFlagsFromString("--expose-gc");
  const collectGarbage = runInNewContext("gc") as () => void;
  const log = await runClusterSeed(4).then(({ eventLog }) => new WeakRef(eventLog));
  const isFreed = async () => {
    await nextTurn();
    collectGarbage();
    return log.deref() === undefined;
  };
  await expect.poll(isFreed, { interval: 500, timeout: 30_000 }).toBe(true);
});
