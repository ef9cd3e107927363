// Runs clusters of real processes under load while members are killed, paused, partitioned, slowed
// down and replaced. The clients' history must be linearizable, and all members must store the same
// revisions.
//
// A full-length run injects the main faults into three members. A long run injects every
// kind into three and five members, under more load. Set PORTAL_TEST_ETCD to an etcd binary to
// validate the test itself against etcd.
import { expect, test } from "vitest";
import { checkHistory } from "../support/check-history.mjs";
import { type Cluster, startCluster } from "../support/cluster.mjs";
import { type DisasterName, disasters, injectDisasters } from "../support/disasters.mjs";
import { isLong, isShort } from "../support/length.ts";
import { RecordedLoad } from "../support/recorded-load.mjs";
import { Seeded } from "../support/seeded.mjs";

const seed = Number(process.env.PORTAL_TEST_SEED ?? 20_261_121);
const etcdBinary = process.env.PORTAL_TEST_ETCD;
const mainDisasters: readonly DisasterName[] = [
  "killLeader",
  "partitionLeader",
  "oneWayAtLeader",
  "pauseLeader",
  "slowDiskOfLeader",
  "crashAtFailpoint",
  "replaceMember",
  "killAll",
];
const allDisasters = Object.keys(disasters) as DisasterName[];
/** The clients' pause between calls. Most of a run's CPU time goes into serving them. */
const pauseMs = isLong ? 4 : 150;
/** With this little log, returning members catch up by snapshot as well as from the log. */
const args = isLong
  ? ["--snapshot-count=500", "--snapshot-catchup-entries=200"]
  : ["--snapshot-count=25", "--snapshot-catchup-entries=10"];

test("three members stay linearizable through kills, pauses and partitions", async () => {
  await runScenario(3, isShort ? mainDisasters.slice(0, 2) : mainDisasters, {
    durationMs: 1_200,
    clients: 8,
  });
});

test.runIf(isLong)(
  "three members stay linearizable through faults in random order",
  { timeout: 3_600_000 },
  async () => {
    const random = new Seeded(seed + 1);
    for (let round = 0; round < 3; round += 1) {
      await runScenario(3, random.shuffled(allDisasters), {
        durationMs: 1_500,
        clients: 12,
        seed: seed + round,
      });
    }
  },
);

test.runIf(isLong)(
  "five members stay linearizable through faults in random order",
  { timeout: 3_600_000 },
  async () => {
    const names = new Seeded(seed + 2).shuffled(allDisasters);
    await runScenario(5, names, { durationMs: 2_000, clients: 12 });
  },
);

interface ScenarioOptions {
  readonly durationMs: number;
  readonly clients: number;
  readonly seed?: number;
}

async function runScenario(size: number, names: readonly DisasterName[], options: ScenarioOptions) {
  const random = new Seeded(options.seed ?? seed);
  const kind = etcdBinary ? "etcd" : "portal";
  const cluster = await startCluster({
    kinds: Array.from({ length: size }, () => kind),
    ...(etcdBinary ? { etcdBinary } : {}),
    args,
  });
  try {
    await injectUnderLoad(cluster, names, random, options);
  } finally {
    await cluster.stop();
  }
}

async function injectUnderLoad(
  cluster: Cluster,
  names: readonly DisasterName[],
  random: Seeded,
  { durationMs, clients }: ScenarioOptions,
) {
  const load = new RecordedLoad({ members: () => cluster.members, random, clients, pauseMs });
  try {
    await injectDisasters(cluster, names, random, { durationMs });
    // The history proves nothing unless enough writes succeeded.
    await expect.poll(() => load.acknowledgedWrites).toBeGreaterThan(names.length * 20);
  } finally {
    await load.stop();
  }
  const { problems, gaveUp } = await checkHistory(cluster, load.calls);
  expect(problems, `seed ${seed}`).toEqual([]);
  // The result proves nothing if the linearizability search gave up on many keys.
  expect(gaveUp.length).toBeLessThan(4);
  const hashes = await cluster.hashes();
  expect(new Set(hashes.map(({ hash }) => hash)).size, JSON.stringify(hashes)).toBe(1);
}
