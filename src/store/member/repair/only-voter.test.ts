// Tests damage on the only voter of a cluster that has a learner.
import { expect, test } from "vitest";
import { Status, StatusError } from "../../../base/status.ts";
import { putCommand } from "../testing/member-world.ts";
import { type ClusterMember, RepairCluster } from "../testing/repair-cluster.ts";
import { Replacement } from "./database/replacement.ts";

/** Starts a single member with some keys, and adds a learner without starting it. */
async function grown() {
  const cluster = new RepairCluster();
  const [voter, learner] = cluster.members as [ClusterMember, ClusterMember];
  cluster.peerClient.versions = async () => ({ server: "3.7.3", cluster: "3.7.0" });
  const startVoter = () => voter.start({ initialCluster: [voter] });
  await startVoter();
  await cluster.write(20);
  const { ID } = await cluster.run(voter.replica.reconfigurer.addMember(learner.peerUrls, true));
  const startLearner = () =>
    learner.start({ initialCluster: [voter, learner], clusterState: "existing" });
  const catchUp = async () => {
    await startLearner();
    await cluster.until(() => learner.serving?.store.keyCount === 20);
    await cluster.write(1);
  };
  /** Restarts the voter, so that no cache hides the damage. */
  const flipBits = async () => {
    await voter.stop();
    await voter.flipBits();
    await startVoter();
    await cluster.until(() => cluster.leader);
  };
  const expectServing = async () => {
    await cluster.until(() => /No learner.*portal member remove/.test(voter.activity));
    await cluster.write(1);
    await cluster.run(voter.replica.reconfigurer.removeMember(ID));
    await cluster.write(1);
    expect(voter.replica.members()).toHaveLength(1);
    expect(voter.status.repaired.database).toBe(0);
  };
  return { cluster, voter, learner, startVoter, startLearner, catchUp, flipBits, expectServing };
}

test("keeps serving if sending the database to an empty learner reveals the damage", async () => {
  const { voter, startLearner, flipBits, expectServing } = await grown();
  await flipBits();
  const { replica } = voter;
  await startLearner();
  await expectServing();
  expect(voter.replica).toBe(replica);
});

test("keeps serving across a restart if the learner was never started", async () => {
  const { voter, startVoter, expectServing } = await grown();
  await voter.damage();
  voter.cutPower();
  await startVoter();
  await voter.replica.scrub();
  await expectServing();
});

test("leaves the wait for a learner that an earlier process has begun", async () => {
  const { voter, startVoter, expectServing } = await grown();
  await voter.stop();
  await voter.flipBits();
  await new Replacement("/data/member", voter.disk).mark({ kind: "database", finding: "a bit" });
  await startVoter();
  await expectServing();
});

test.each([
  ["hangs", () => new Promise<never>(() => {})],
  ["runs etcd", () => Promise.reject(new StatusError(Status.UNIMPLEMENTED, "404"))],
  ["fails every download", () => Promise.reject(new Error("reset"))],
])("resumes if a learner with a full copy %s", async (how, fail) => {
  const { cluster, voter, catchUp, expectServing } = await grown();
  await catchUp();
  cluster.onOffer = async (offer, { isProbe }) =>
    isProbe && how === "fails every download" ? offer : fail();
  await voter.damage();
  await cluster.pass(6000);
  await expectServing();
});

test("repairs from a learner with a full copy", async () => {
  const { cluster, voter, catchUp } = await grown();
  await catchUp();
  await voter.damage();
  await cluster.healed();
  expect(voter.status.repaired.database).toBe(1);
});

test("serves while that learner is down, and repairs when it returns", async () => {
  const { cluster, voter, learner, catchUp, flipBits, startLearner } = await grown();
  await catchUp();
  await learner.stop();
  await flipBits();
  await cluster.run(voter.replica.scrub());
  await cluster.write(1);
  await startLearner();
  await cluster.healed();
  expect(voter.status.repaired.database).toBe(1);
});

test("a learner that returns never applies a write that has failed on the damage", async () => {
  const { cluster, voter, learner, catchUp, flipBits, startLearner, expectServing } = await grown();
  await catchUp();
  const revision = learner.replica.store.currentRevision;
  await learner.stop();
  await flipBits();
  const failing = voter.replica.proposeAsync(...putCommand("key0", "", { ignoreValue: true }));
  await expect(cluster.run(failing)).rejects.toMatchObject({ code: Status.DATA_LOSS });
  await startLearner();
  await cluster.pass(3000);
  expect(learner.replica.store.currentRevision).toBe(revision);
  await expectServing();
});

test("survives the loss of its log's end while it runs", async () => {
  const { cluster, voter } = await grown();
  await cluster.write(1);
  const folder = "/data/member/wal";
  const name = (await voter.disk.list(folder)).filter((one) => one.endsWith(".wal")).at(-1);
  const path = `${folder}/${name}`;
  voter.disk.replace(path, voter.disk.bytesOf(path).fill(7, 100));
  await cluster.run(voter.replica.scrub());
  await cluster.until(() => voter.status.repaired.log === 1);
  await cluster.write(1);
  expect(voter.replica.store.keyCount).toBe(22);
});
