// Crashes a member, as `kill -9` would, at each failpoint in the write, send, flush, snapshot and
// compaction paths, and then restarts it. No data may be lost, and all members must have the same
// hash. Many failpoints leave the same files behind as their neighbours, so only a long run tries
// all of them.
import { beforeAll, expect, test } from "vitest";
import { type FailpointName, failpointNames } from "../../src/base/failpoint.ts";
import { checkHistory } from "../support/check-history.mjs";
import { type Cluster, type Member, startCluster } from "../support/cluster.mjs";
import { byLength, isLong } from "../support/length.ts";
import { RecordedLoad } from "../support/recorded-load.mjs";
import { Seeded } from "../support/seeded.mjs";
import { steadyLeaderFlags } from "../support/stretch.ts";
import { retry } from "../support/until.mjs";

/** More entries than the leader retains, so that a returning member needs a snapshot. */
const entriesAway = isLong ? 900 : 100;
const maxAttempts = 20;
const args = isLong
  ? ["--snapshot-count=200", "--snapshot-catchup-entries=100"]
  : ["--snapshot-count=20", "--snapshot-catchup-entries=10"];
/** The clients' pause between calls. Most of a run's CPU time goes into serving them. */
const pauseMs = isLong ? 3 : 600;

const whileWriting = byLength<FailpointName[]>({
  short: ["raftBeforeSave", "walAfterSync", "beforeCommit"],
  full: ["raftBeforeSave", "walAfterSync", "beforeCommit"],
  long: [
    ...(["raftBeforeSave", "raftAfterSave", "walBeforeSync", "walAfterSync"] as const),
    ...(["beforeStartDBTxn", "afterStartDBTxn", "beforeCommit", "afterCommit"] as const),
    ...(["commitBeforePreCommitHook", "commitAfterPreCommitHook"] as const),
    ...(["beforeWritebackBuf", "afterWritebackBuf"] as const),
  ],
});
const whileInstallingSnapshot = byLength<FailpointName[]>({
  short: ["raftBeforeSaveSnap", "raftBeforeApplySnap"],
  full: ["raftBeforeSaveSnap", "raftBeforeApplySnap"],
  long: [
    ...(["applyBeforeOpenSnapshot", "applyAfterOpenSnapshot", "raftBeforeSaveSnap"] as const),
    ...(["raftAfterSaveSnap", "raftBeforeApplySnap", "raftAfterApplySnap"] as const),
    "raftAfterWALRelease",
  ],
});
const whileCompacting = byLength<FailpointName[]>({
  short: ["compactBeforeSetFinishedCompact"],
  full: ["compactAfterCommitBatch"],
  long: failpointNames.filter((name) => name.startsWith("compact")),
});
const whileDefragmenting: FailpointName[] = isLong
  ? ["defragBeforeCopy", "defragBeforeRename"]
  : ["defragBeforeRename"];

const random = new Seeded(11);
let cluster: Cluster;
beforeAll(async () => {
  cluster = await startCluster({
    kinds: ["portal", "portal", "portal"],
    hasProxies: false,
    args: [...args, ...steadyLeaderFlags],
  });
  return () => cluster.stop();
});

// This test comes first, because its calls must account for the cluster's whole history.
test("a member that crashes while writing, sending, flushing or defragmenting loses nothing", async () => {
  const load = new RecordedLoad({ members: () => cluster.members, random, pauseMs });
  try {
    for (const name of whileWriting) await crashAt(name, random.pick(cluster.members));
    await crashAt("raftBeforeLeaderSend", await cluster.leader());
    await crashAt("raftBeforeFollowerSend", await cluster.follower());
    for (const name of whileDefragmenting) {
      const member = random.pick(cluster.members);
      await member.setFailpoint(name, "panic");
      member.client.call("defragment", {}).catch(() => {});
      await restartAfterCrash(member, name);
      await member.client.call("defragment", {});
    }
  } finally {
    await load.stop();
  }
  const { problems } = await checkHistory(cluster, load.calls);
  expect(problems).toEqual([]);
  await expectEqualHashes();
}, 1_200_000);

test("a member that crashes while installing a snapshot catches up after a restart", async () => {
  for (const name of whileInstallingSnapshot) {
    const follower = await cluster.follower();
    // A leader that still retains its log for the previous round's catch-up sends entries instead of a snapshot.
    // The follower then serves without reaching the failpoint, and the round is repeated.
    for (let attempt = 0; attempt < maxAttempts && follower.isRunning; attempt++) {
      await follower.kill();
      await write(await cluster.leader(), entriesAway);
      await follower.start({ env: { GOFAIL_FAILPOINTS: `${name}=panic` } }).catch((error) => {
        if (follower.isRunning) throw error;
      });
    }
    await restartAfterCrash(follower, name);
  }
  await expectEqualHashes();
}, 1_200_000);

test("a member that crashes during a compaction finishes it after a restart", async () => {
  for (const name of whileCompacting) {
    const leader = await cluster.leader();
    await write(leader, isLong ? 300 : 100);
    const { header } = await leader.client.call<{ header: { revision: number } }>("range", {
      key: Buffer.from("x"),
    });
    const member = random.pick(cluster.members);
    await member.setFailpoint(name, "panic");
    const other = cluster.members.find((each) => each !== member) as Member;
    await other.client.call("compact", { revision: Number(header.revision) - 2 }).catch(() => {});
    await restartAfterCrash(member, name);
  }
  await expectEqualHashes();
}, 1_200_000);

async function crashAt(name: FailpointName, member: Member) {
  await member.setFailpoint(name, "panic");
  await restartAfterCrash(member, name);
}

/** Waits until the member has crashed at the failpoint, and restarts it. */
async function restartAfterCrash(member: Member, name: FailpointName) {
  const message = `${member.name} should have crashed at ${name}`;
  await expect.poll(() => member.isRunning, { message }).toBe(false);
  await member.start();
}

async function write(member: Member, count: number) {
  const value = Buffer.alloc(100, "v");
  for (let done = 0; done < count; done += 50) {
    await Promise.all(
      Array.from({ length: 50 }, (_, index) =>
        // A leader change can drop the proposal.
        retry(() => member.client.call("put", { key: Buffer.from(`k${index}`), value })),
      ),
    );
  }
}

/** Waits until all members report the same hash. A compaction may still be running at first. */
async function expectEqualHashes() {
  const kinds = async () =>
    new Set(
      (await cluster.hashes()).map(({ hash, compactRevision }) => `${hash}/${compactRevision}`),
    );
  await expect.poll(kinds, { interval: 100 }).toHaveLength(1);
}
