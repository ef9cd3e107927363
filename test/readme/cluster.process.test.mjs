// Checks the README's two promises about a cluster on three real processes, whose clients must see a
// linearizable history throughout. test/cluster has the variations.
import { afterAll, beforeAll, expect, test } from "vitest";
import { checkHistory } from "../support/check-history.mjs";
import { startCluster } from "../support/cluster.mjs";
import { flipBit, spotIn } from "../support/damage.mjs";
import { RecordedLoad } from "../support/recorded-load.mjs";
import { assertWhole, flush, readRepairs, revealDamage } from "../support/repair.mjs";
import { Seeded } from "../support/seeded.mjs";
import { electionFlags, measureStretch } from "../support/stretch.ts";

/** A follower waits at least this long before it suspects a leader that is only silent. */
const electionMs = 50_000;
const random = new Seeded(1);

let cluster;
let load;
beforeAll(async () => {
  cluster = await startCluster({
    kinds: ["portal", "portal", "portal"],
    hasProxies: false,
    // Without flushes, no compaction removes the damage.
    args: [...electionFlags(measureStretch()), "--backend-batch-interval=1h"],
  });
  load = new RecordedLoad({ members: () => cluster.running, random, clients: 0 });
});
afterAll(() => cluster?.stop());

test("a member repairs a damaged file from its peers, without an operator", async () => {
  const member = await cluster.follower();
  await underLoad(async () => {
    await flush(member);
    flipBit(spotIn.table(member.dataDir, random));
    await revealDamage(member);
    await expect
      .poll(() => readRepairs(member), { interval: 100 })
      .toMatchObject({ damages: [], repaired: { database: 1 } });
  });
});

test("after a kill of the leader, writes resume without an election timeout, and none is lost", async () => {
  const leader = await cluster.leader();
  // The first election would have taken a random part of this timeout.
  for (const member of cluster.running.filter((one) => one !== leader)) {
    await member.kill();
    await member.start({ args: [`--election-timeout=${electionMs}`] });
  }
  await underLoad(async (moreWrites) => {
    await leader.kill();
    expect(await cluster.leader(electionMs / 2)).not.toBe(leader);
    await moreWrites();
    await leader.start();
  });
});

/** Causes a fault between acknowledged writes, and checks what the clients saw. */
async function underLoad(causeFault) {
  load.start({ clients: 4, pauseMs: 40 });
  const moreWrites = () => {
    const goal = load.acknowledgedWrites + 20;
    return expect.poll(() => load.acknowledgedWrites).toBeGreaterThan(goal);
  };
  try {
    await moreWrites();
    await causeFault(moreWrites);
    await moreWrites();
  } catch (error) {
    await load.stop();
    throw error;
  }
  expect((await checkHistory(cluster, await load.stop())).problems).toEqual([]);
  await assertWhole(cluster);
}
