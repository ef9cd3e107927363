// Tests the repair of members whose data is readable but differs from the majority's.
import { expect, test, vi } from "vitest";
import { withResolvers } from "../../../../base/async/with-resolvers.ts";
import { silentLogger } from "../../../../base/log/logger.ts";
import { Status, StatusError } from "../../../../base/status.ts";
import { systemError } from "../../../../io/testing/memory-disk.ts";
import { AlarmRequest, CompactionRequest } from "../../../../wire/generated/rpc.ts";
import type { TransportHandler } from "../../../peer/types.ts";
import { CommandField } from "../../apply/command-field.ts";
import { PeriodicMaintenance } from "../../maintenance/periodic-maintenance.ts";
import type { MemberReplica } from "../../replica/member-replica.ts";
import { blocksOf, zeroBlock } from "../../testing/damage-world.ts";
import { bytes, putCommand } from "../../testing/member-world.ts";
import { type ClusterMember, RepairCluster } from "../../testing/repair-cluster.ts";

/** Starts a cluster in which `count` followers have each applied their own version of one put. */
async function diverged(count: number) {
  const cluster = new RepairCluster();
  const [leader, odd, third] = await cluster.start();
  for (const member of [odd, third].slice(0, count)) {
    const handler = member.handler as TransportHandler;
    const change = (data: Uint8Array) =>
      Buffer.from(
        Buffer.from(data).toString("latin1").replace("right", `odd${member.name}`),
        "latin1",
      );
    member.handler = {
      ...handler,
      onMessages: (messages) =>
        handler.onMessages(
          messages.map((one) => ({
            ...one,
            entries: one.entries.map((entry) => ({ ...entry, data: change(entry.data) })),
          })),
        ),
    };
  }
  await cluster.run(leader.replica.proposeAsync(...putCommand("key0", "right")));
  await cluster.write(1);
  const raise = (memberID: bigint) => {
    const request = AlarmRequest.encode({ action: 1, memberID, alarm: 2 }).finish();
    return cluster.run(leader.replica.proposeAsync(CommandField.alarm, request));
  };
  const repairs = () => [leader, odd, third].map(({ status }: ClusterMember) => status.found.hash);
  return { cluster, leader, odd, third, raise, repairs };
}

test("repairs the member that differs and ends its alarm, despite a power cut", async () => {
  const { cluster, leader, odd, raise, repairs } = await diverged(1);
  await raise(odd.id);
  await cluster.until(() => odd.status.repaired.hash === 1);
  expect(repairs()).toEqual([0, 1, 0]);
  odd.cutPower();
  await odd.start();
  await cluster.until(() => leader.replica.alarms().length === 0);
  await cluster.healed();
});

test("gives the peers more time to hash a large database", async () => {
  const { cluster, odd, raise } = await diverged(1);
  for (const { store } of cluster.members.map(({ replica }) => replica))
    vi.spyOn(store, "size").mockReturnValue({ ...store.size(), totalBytes: 8e9 });
  const hashKv = vi.spyOn(cluster.peerClient, "hashKv");
  await raise(odd.id);
  await cluster.until(() => hashKv.mock.lastCall);
  expect(hashKv.mock.lastCall?.[3]).toBeGreaterThan(800_000);
});

/** Damages another value than the diverged one on each of `members`, and awaits their repair. */
async function damageOtherValue(cluster: RepairCluster, members: readonly ClusterMember[]) {
  for (const mark of ["<a>", "<b>", "<c>"])
    await cluster.run(
      Promise.resolve(cluster.leader?.replica.proposeAsync(...putCommand(mark, mark.repeat(3000)))),
    );
  await cluster.write(1);
  for (const { replica, disk } of members) {
    await cluster.run(replica.defragment());
    const block = blocksOf(replica.store.backend, disk, ["history"]).find(({ path, start, end }) =>
      disk.bytesOf(path).subarray(start, end).includes("<b><b>"),
    );
    zeroBlock(disk, block as NonNullable<typeof block>);
  }
  await cluster.run(Promise.all(members.map(({ replica }) => replica.scrub())));
  await cluster.until(() =>
    members.every((one) => one.status.repaired.database > 0 && one.serving),
  );
}

function hasRightValue({ replica }: ClusterMember): boolean {
  return Buffer.from(replica.store.getCurrent(bytes("key0")) ?? []).includes("right");
}

test("a damaged member does not take over a wrong value from the only donor", async () => {
  const { cluster, leader, odd, third } = await diverged(1);
  await third.stop();
  await damageOtherValue(cluster, [leader]);
  expect([leader, odd].map(hasRightValue)).toEqual([true, false]);
});

test("a lack of file descriptors does not skip the comparison with a download", async () => {
  const { cluster, leader, third } = await diverged(1);
  await third.stop();
  let failures = 0;
  leader.disk.fault = (_, path) =>
    !leader.serving && path === "/data/member/db" && isDownloaded() && failures++ === 0
      ? systemError("EMFILE", path)
      : undefined;
  const isDownloaded = () =>
    leader.disk.files("visible").some((one) => one.path.endsWith("fetched.part/db"));
  await damageOtherValue(cluster, [leader]);
  expect([failures > 0, hasRightValue(leader)]).toEqual([true, true]);
});

test("two damaged members do not give a wrong value the majority", async () => {
  const { cluster, leader, third } = await diverged(1);
  await damageOtherValue(cluster, [leader, third]);
  expect([leader, third].map(hasRightValue)).toEqual([true, true]);
});

test("a damaged member gives up its own wrong value if the majority contradicts it", async () => {
  const { cluster, odd } = await diverged(1);
  await damageOtherValue(cluster, [odd]);
  expect(hasRightValue(odd)).toBe(true);
});

test("keeps all data if a compaction has removed the difference", async () => {
  const { cluster, leader, odd, raise, repairs } = await diverged(1);
  await cluster.run(leader.replica.proposeAsync(...putCommand("key0", "later")));
  const revision = leader.replica.store.currentRevision;
  const request = CompactionRequest.encode({ revision, physical: false }).finish();
  await cluster.run(leader.replica.proposeAsync(CommandField.compaction, request));
  await cluster.write(1);
  expect(odd.replica.store.hashKv(0)).toEqual(leader.replica.store.hashKv(0));
  await raise(odd.id);
  await cluster.until(() => leader.replica.alarms().length === 0);
  expect(repairs()).toEqual([0, 0, 0]);
});

test("repairs a leader that differs although the alarms name its followers", async () => {
  const { cluster, leader, odd, third, raise, repairs } = await diverged(1);
  await cluster.run(leader.replica.reconfigurer.moveLeader(odd.id));
  for (const id of [leader.id, third.id, 0n]) await raise(id);
  await cluster.until(() => leader.replica.alarms().length === 0);
  await cluster.healed();
  expect(repairs()).toEqual([0, 1, 0]);
});

test.each([
  ["the majority cannot send a database", 1],
  ["no majority agrees", 2],
])("keeps the alarm and all data if %s", async (_, count) => {
  const { cluster, leader, odd, raise, repairs } = await diverged(count);
  if (count === 1)
    cluster.peerClient.fetchDatabase = () =>
      Promise.reject(new StatusError(Status.UNIMPLEMENTED, "404"));
  await raise(odd.id);
  await cluster.pass(4000);
  expect(repairs()).toEqual([0, 0, 0]);
  expect(leader.replica.alarms()).toHaveLength(1);
});

test("under an alarm, no member offers data that a majority has not confirmed", async () => {
  const { cluster, leader, third, raise } = await diverged(1);
  await raise(leader.id);
  await third.damage();
  await cluster.pass(4000);
  expect(third.activity).toMatch(/CORRUPT alarm.*CORRUPT alarm/);
});

test("the initial check repairs only a member that a majority contradicts", async () => {
  const { cluster, odd, third, repairs } = await diverged(1);
  const { clock, peerClient } = cluster;
  const options = {
    autoCompaction: undefined,
    corruptCheckMs: 0,
    compactHashCheckMs: 0,
    autoDisarm: false,
    requestTimeoutMs: 1000,
  };
  const checkData = (replica: MemberReplica) =>
    new PeriodicMaintenance(options, {
      replica,
      clock,
      peerClient,
      log: silentLogger,
    }).checkBeforeServing();
  await third.stop();
  await third.start({}, { checkData });
  await odd.stop();
  third.isCut = true;
  await expect(odd.start({}, { checkData })).rejects.toThrow("found data inconsistency with peers");
  third.isCut = false;
  await odd.start({}, { checkData });
  await cluster.healed();
  expect(repairs()).toEqual([0, 1, 0]);
});

test("ends an alarm that fresh hashes disprove, as soon as the member that it names answers", async () => {
  const { cluster, leader, odd, third, raise, repairs } = await diverged(0);
  await third.stop();
  for (const id of [odd.id, third.id, 0n]) await raise(id);
  await cluster.pass(4000);
  expect(leader.replica.alarms().map(({ memberId }) => memberId)).toEqual([third.id, 0n]);
  await third.start();
  await cluster.until(() => leader.replica.alarms().length === 0);
  await cluster.healed();
  expect(repairs()).toEqual([0, 0, 0]);
});

test("ignores hashes that were taken after the alarm had ended and the keys had changed", async () => {
  const { cluster, leader, odd, raise, repairs } = await diverged(0);
  const { hashKv } = cluster.peerClient;
  const { promise: written, resolve } = withResolvers();
  let asked = 0;
  cluster.peerClient.hashKv = async (...request) => {
    asked++;
    await written;
    return hashKv(...request);
  };
  await raise(odd.id);
  // Each member has hashed its own keys, and waits for the other two.
  await cluster.until(() => asked === 6);
  const disarm = AlarmRequest.encode({ action: 2, memberID: odd.id, alarm: 2 }).finish();
  await cluster.run(leader.replica.proposeAsync(CommandField.alarm, disarm));
  await cluster.write(1);
  resolve();
  await cluster.pass(2000);
  expect(repairs()).toEqual([0, 0, 0]);
  expect(leader.replica.alarms()).toEqual([]);
});

test("repairs a member whose values are right but whose digests are not", async () => {
  const { cluster, odd, raise, repairs } = await diverged(0);
  const { store } = odd.replica;
  const hashWalk = store.hashWalk.bind(store);
  store.hashWalk = (revision, source) =>
    source === "digests" ? { hash: 1, revision, compactRevision: -1 } : hashWalk(revision, source);
  await raise(odd.id);
  await cluster.until(() => odd.status.repaired.hash === 1);
  expect(repairs()).toEqual([0, 1, 0]);
});
