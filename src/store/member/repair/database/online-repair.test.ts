// Tests clusters in which no member has a sound database.
import { expect, test, vi } from "vitest";
import { Status } from "../../../../base/status.ts";
import { systemError } from "../../../../io/testing/memory-disk.ts";
import {
  AuthRoleAddRequest,
  CompactionRequest,
  TxnRequest,
} from "../../../../wire/generated/rpc.ts";
import type { TableName } from "../../../storage/backend.ts";
import { CommandField } from "../../apply/command-field.ts";
import { blocksOf, zeroBlock } from "../../testing/damage-world.ts";
import { bytes, type Command, dump, grantCommand, putCommand } from "../../testing/member-world.ts";
import { type ClusterMember, RepairCluster } from "../../testing/repair-cluster.ts";

const large = (number: number) => `<${number}>`.repeat(1500);
const keepValue = (number: number) => putCommand(`key${number}`, "", { ignoreValue: true });

/** Starts a cluster in which the value of each of 20 keys has its own block. */
async function started() {
  const cluster = new RepairCluster();
  const members = await cluster.start();
  const propose = (command: Command, member = cluster.leader) =>
    cluster.run(Promise.resolve(member?.replica.proposeAsync(...command)));
  await propose(grantCommand(7n, 600));
  await propose([CommandField.authRoleAdd, AuthRoleAddRequest.encode({ name: "role" }).finish()]);
  for (let at = 0; at < 20; at++) await propose(putCommand(`key${at}`, large(at), { lease: 7n }));
  await cluster.write(1);
  for (const { replica } of members) await cluster.run(replica.defragment());
  const expected = dump(members[0].replica).slice(0, 2);
  const scrub = (some: readonly ClusterMember[] = members) =>
    cluster.run(Promise.all(some.map(({ replica }) => replica.scrub())));
  const expectHealed = async () => {
    await cluster.healed();
    for (const { serving } of members.filter(({ running }) => running)) {
      if (!serving) throw new Error("a member is not serving");
      expect((await cluster.run(serving.scrub())).findings).toEqual([]);
      expect(dump(serving)[0]).toEqual(expected[0]);
      expect([...serving.lessor.keysOf(7n)].length).toBeGreaterThan(15);
      expect(serving.store.backend.get("authRoles", bytes("role"))).toBeDefined();
    }
  };
  return { cluster, members, propose, scrub, expectHealed };
}

/** Damages the block with a key's value, or else the first block of a table. */
function damage({ replica, disk }: ClusterMember, place: number | TableName): void {
  const table = typeof place === "number" ? "history" : place;
  const block = blocksOf(replica.store.backend, disk, [table]).find(
    ({ path, start, end }) =>
      table === place || disk.bytesOf(path).subarray(start, end).includes(`<${place}>`),
  );
  if (!block) throw new Error(`there is no block for ${place}`);
  zeroBlock(disk, block);
}

function read({ serving }: ClusterMember, number: number): boolean {
  return serving?.store.getCurrent(bytes(`key${number}`)) !== undefined;
}

/** Resolves to the damage with which a watch of the whole history ends. */
async function watchFailure(cluster: RepairCluster, { replica }: ClusterMember) {
  const compacted = vi.fn((_: number, _damage?: object) => true);
  const sink = { maxMeasuredBytes: 0, deliver: () => true, deliverPart: () => true, caughtUp() {} };
  const spec = { key: bytes("key5"), rangeEnd: undefined, startRevision: 2 };
  replica.watchHub.watch(spec, { ...sink, compacted });
  await cluster.until(() => compacted.mock.calls.length > 0);
  return compacted.mock.calls[0]?.[1];
}

test.each<(number | TableName)[]>([
  [3, 9, 15],
  ["current", "current", "current"],
  ["versions", "counts", "leaseKeys"],
  ["lease", "lease", "lease"],
  ["meta", "meta", "meta"],
  ["authRoles", "auth", 9],
])("heals damage in %s, %s and %s, and some member serves throughout", async (...places) => {
  const { cluster, members, scrub, expectHealed } = await started();
  for (const [at, member] of members.entries()) damage(member, places[at] as number);
  await scrub();
  let leaderlessSteps = 0;
  await cluster.until(() => {
    expect(members.some(({ serving }) => serving)).toBe(true);
    if (!cluster.leader) leaderlessSteps++;
    return members.every(({ status }) => status.repaired.database > 0);
  });
  expect(leaderlessSteps).toBeLessThan(8);
  await expectHealed();
});

test("heals if the members notice their damage only when they are asked for their databases", async () => {
  const { cluster, members, scrub, expectHealed } = await started();
  for (const [at, member] of members.entries()) damage(member, 3 + 6 * at);
  await scrub(members.slice(0, 1));
  await cluster.until(() => {
    expect(members.some((member) => read(member, 0))).toBe(true);
    return members.every(({ status }) => status.repaired.database > 0);
  });
  await expectHealed();
});

test("two damaged members heal each other while the third is away", async () => {
  const { members, scrub, expectHealed } = await started();
  await members[2].stop();
  damage(members[0], 3);
  damage(members[1], 9);
  await scrub(members.slice(0, 2));
  await expectHealed();
});

test("heals damage that is known at a restart, with history from members that cannot open", async () => {
  const { cluster, members, scrub, expectHealed } = await started();
  damage(members[0], 3);
  damage(members[1], "lease");
  damage(members[2], "authRoles");
  await scrub();
  await cluster.pass(100);
  for (const member of members) member.cutPower();
  for (const member of members) await member.start();
  expect(members.map(({ serving }) => serving !== undefined)).toEqual([true, false, false]);
  await expectHealed();
});

test("heals after one entry has stalled every member", async () => {
  const { cluster, members, propose, expectHealed } = await started();
  for (const [at, member] of members.entries()) damage(member, 3 + 6 * at);
  for (const member of members) await member.stop();
  for (const member of members) await member.start();
  await cluster.until(() => cluster.leader);
  const success = [3, 9, 15].map((number) => ({
    request: {
      $case: "requestPut" as const,
      value: { key: bytes(`key${number}`), ignoreValue: true },
    },
  }));
  const txn = TxnRequest.encode(TxnRequest.fromPartial({ success })).finish();
  const { onOffer } = cluster;
  cluster.onOffer = () => Promise.reject(new Error("refused"));
  await expect(propose([CommandField.txn, txn])).rejects.toMatchObject({
    code: Status.UNAVAILABLE,
  });
  await cluster.until(() => members.every(({ serving }) => serving?.repairParts.containment.stall));
  cluster.onOffer = onOffer;
  await expectHealed();
  for (const { replica } of members)
    expect(dump(replica).find(({ key }) => key === "key9")).toMatchObject({ version: 3 });
});

test("a stalled leader hands over, refuses linearizable reads and never skips the entry", async () => {
  const { cluster, members, propose, expectHealed } = await started();
  const [leader, second] = members;
  const { onOffer } = cluster;
  cluster.onOffer = () => Promise.reject(new Error("refused"));
  damage(leader, 3);
  await propose(keepValue(3), second);
  await cluster.until(() => cluster.leader && cluster.leader !== leader, 1000);
  await cluster.write(2);
  await expect(leader.replica.readIndexAsync()).rejects.toThrow("cannot be applied");
  await expect(propose(putCommand("key0", ""), leader)).rejects.toThrow("cannot be applied");
  expect(read(leader, 5)).toBe(true);
  expect(await watchFailure(cluster, leader)).toMatchObject({ code: Status.UNAVAILABLE });
  cluster.onOffer = onOffer;
  await expectHealed();
});

test("damage to one value on every member stops only the requests that need it", async () => {
  const { cluster, members, propose, scrub } = await started();
  const replicas = members.map(({ replica }) => replica);
  for (const member of members) damage(member, 9);
  await scrub();
  await cluster.until(() => members.every(({ status }) => status.damages[0]?.isBlocked));
  const failure = { code: Status.UNAVAILABLE, message: expect.stringContaining("is damaged") };
  await expect(propose(keepValue(9))).rejects.toMatchObject(failure);
  await cluster.until(() => replicas[0]?.repairParts.containment.isEverywhere);
  expect(await watchFailure(cluster, members[0])).toMatchObject({ code: Status.DATA_LOSS });
  // This transaction is not flat, and compares the revision of the damaged key.
  const compare = [{ key: bytes("key9"), target: 2, result: 1 }];
  const success = [{ request: { $case: "requestRange" as const, value: { key: bytes("key1") } } }];
  await propose([
    CommandField.txn,
    TxnRequest.encode(TxnRequest.fromPartial({ compare, success } as never)).finish(),
  ]);
  // Only the reply needs the old value, so the put takes effect.
  await expect(propose(putCommand("key9", "new", { prevKv: true }))).rejects.toMatchObject(failure);
  await cluster.write(3);
  for (const [at, { replica }] of members.entries()) {
    expect(replica).toBe(replicas[at]);
    await cluster.run(replica.readIndexAsync());
    expect(dump(replica).find(({ key }) => key === "key9")?.value).toBe("new");
  }
});

test("damage to one value on every member ends once that value is replaced and compacted", async () => {
  const { cluster, members, propose, scrub } = await started();
  const compact = () => {
    const revision = cluster.leader?.replica.store.currentRevision ?? 0;
    const request = CompactionRequest.encode({ revision, physical: false }).finish();
    return propose([CommandField.compaction, request]);
  };
  for (const member of members) damage(member, 9);
  await scrub();
  // This compaction keeps the value, and fails on it.
  await compact();
  await cluster.pass(10_000);
  for (const { replica, activity } of members) {
    expect(replica.repairParts.containment.compactionDamage).toBeDefined();
    expect(activity).toMatch(/supply revision 31 .*Keep the cluster running/);
  }
  await propose(putCommand("key9", "new"));
  // A read at the compact revision still needs the old value.
  await cluster.pass(10_000);
  expect(members.map(({ status }) => status.repaired.database)).toEqual([0, 0, 0]);
  await compact();
  await cluster.until(() => {
    expect(members.some((member) => read(member, 8))).toBe(true);
    return members.every(({ status }) => status.repaired.database > 0);
  });
  await cluster.healed();
  for (const { replica } of members) {
    const values = new Map(dump(replica).map(({ key, value }) => [key, value]));
    expect([8, 9, 10].map((at) => values.get(`key${at}`))).toEqual([large(8), "new", large(10)]);
  }
});

test("serves while its peers are down or hang, and is repaired when one returns", async () => {
  const { cluster, members, scrub, expectHealed } = await started();
  const [leader, second, third] = members;
  const { replica } = second;
  await leader.stop();
  const { onOffer } = cluster;
  cluster.onOffer = () => new Promise(() => {});
  damage(second, 9);
  await scrub([second]);
  await cluster.until(() =>
    /does not answer.*cannot rebuild.*\. Start or check m/.test(second.activity),
  );
  await cluster.write(2);
  expect([second.serving, read(second, 1), read(third, 9)]).toEqual([replica, true, true]);
  cluster.onOffer = onOffer;
  await expectHealed();
});

test("survives a power cut at each step of a rebuild and of its installation", async () => {
  for (let step = 1; ; step += step < 3 ? 1 : 3) {
    const { cluster, members, scrub, expectHealed } = await started();
    const [, second, third] = members;
    await third.stop();
    damage(members[0], 3);
    damage(second, 9);
    let left = step;
    second.disk.fault = (operation, path) => {
      const isRepair = /rebuilt|fetched|quarantine|db\.damaged/.test(path) || !second.serving;
      if (operation !== "rename" || !isRepair || --left !== 0) return undefined;
      second.cutPower();
      return systemError("EIO", path);
    };
    await scrub(members.slice(0, 2));
    await cluster.until(() => left === 0 || second.status.repaired.database > 0);
    if (left > 0) return expect(step).toBeGreaterThan(5);
    await second.start();
    await expectHealed();
    expect(await second.disk.exists("/data/member/rebuilt.part")).toBe(false);
  }
});

test("a member with a rebuilt database keeps serving for a while if a peer is suspended", async () => {
  const { cluster, members, scrub, expectHealed } = await started();
  const { members: list } = cluster.peerClient;
  cluster.peerClient.members = () => Promise.reject(new Error("it is repairing"));
  for (const [at, member] of members.entries()) damage(member, 3 + 6 * at);
  await scrub();
  await cluster.pass(3000);
  expect(members.map(({ status }) => status.repaired.database)).toEqual([0, 0, 0]);
  cluster.peerClient.members = list;
  await expectHealed();
});

test("does not rebuild on a disk that lacks the space", async () => {
  const { cluster, members, scrub, expectHealed } = await started();
  for (const [at, member] of members.entries()) {
    damage(member, 3 + 6 * at);
    member.freeBytes = async () => 1000;
  }
  await scrub();
  await cluster.until(() => members.every(({ activity }) => activity.includes("of free space")));
  for (const { activity } of members) expect(activity).not.toContain("salvage");
  await cluster.write(1);
  for (const member of members) member.freeBytes = async () => Number.POSITIVE_INFINITY;
  await expectHealed();
});

test("a member offers its history only to members of its cluster", async () => {
  const { cluster, members } = await started();
  const [leader, second] = members;
  const history = { main: 1, sub: 0, revision: 5, compactRevision: -1 };
  const { clusterId } = leader.replica;
  const request = { clusterId, committed: { index: 0, term: 0 }, isProbe: false, history };
  const ask = ({ handler }: ClusterMember, memberId: bigint) =>
    cluster.run(
      Promise.resolve(handler?.offerDatabase?.({ ...request, memberId }, second.exited.signal)),
    );
  cluster.onOffer = () => new Promise(() => {});
  damage(second, "lease");
  await second.stop();
  await second.start();
  await cluster.until(() => second.handler);
  for (const member of [leader, second]) {
    await expect(ask(member, 7n)).rejects.toMatchObject({ code: Status.PERMISSION_DENIED });
    expect((await ask(member, members[2].id))?.sizeBytes).toBeGreaterThan(100);
  }
});

test("a rebuild keeps more leases than one scan reads", async () => {
  const { cluster, members, scrub, expectHealed } = await started();
  const ids = Array.from({ length: 600 }, (_, at) => BigInt(100 + at));
  const { replica } = cluster.leader as ClusterMember;
  await cluster.run(Promise.all(ids.map((id) => replica.proposeAsync(...grantCommand(id, 600)))));
  await members[2].stop();
  damage(members[0], 3);
  damage(members[1], 9);
  await scrub(members.slice(0, 2));
  await expectHealed();
  for (const { replica } of members.slice(0, 2)) expect(replica.lessor.grants()).toHaveLength(601);
});
