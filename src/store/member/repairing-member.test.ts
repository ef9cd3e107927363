// Tests the repair of damaged databases in a cluster of three in-memory members.
import { expect, test } from "vitest";
import { withResolvers } from "../../base/async/with-resolvers.ts";
import { Status, StatusError } from "../../base/status.ts";
import { systemError } from "../../io/testing/memory-disk.ts";
import type { TransportHandler } from "../peer/types.ts";
import { LogLostError } from "../raft/errors.ts";
import { DatabaseDamagedError } from "../storage/errors.ts";
import { WalCorruptError } from "../wal/errors.ts";
import type { MemberOptions } from "./replica/member-options.ts";
import { dump, putCommand } from "./testing/member-world.ts";
import { type ClusterMember, RepairCluster } from "./testing/repair-cluster.ts";

const manifest = "/data/member/db";
const quarantine = "/data/member/quarantine";

async function started(options?: Partial<MemberOptions>) {
  const cluster = new RepairCluster();
  const [leader, second, third] = await cluster.start(options);
  return { cluster, leader, second, third };
}

/** Makes all downloads hang until the returned function is called. */
function holdDownloads(cluster: RepairCluster): () => void {
  const { promise, resolve } = withResolvers();
  cluster.onOffer = async (offer, { isProbe }) => (isProbe ? offer : promise.then(() => offer));
  return () => resolve();
}

test("a damaged leader hands over before it is suspended, and keeps its old files", async () => {
  const { cluster, leader, second } = await started();
  const { replica } = leader;
  const files = await leader.tables();
  await leader.suspend();
  expect(cluster.leader).toBeDefined();
  await expect(replica.proposeAsync(...putCommand("key0", "x"))).rejects.toMatchObject({
    code: Status.UNAVAILABLE,
  });
  const forwarded = second.replica.proposeAsync(...putCommand("key0", "forwarded"));
  await cluster.run(forwarded);
  await cluster.healed();
  expect(leader.status.repaired).toEqual({ database: 1, hash: 0, log: 0 });
  expect((await leader.tables(quarantine)).length).toBeGreaterThanOrEqual(files.length);
});

test("damage that surfaces during an apply loses no part of that entry", async () => {
  const { cluster, leader, second } = await started();
  await second.stop();
  await second.start();
  await second.flipBits();
  await cluster.run(leader.replica.proposeAsync(...putCommand("key0", "", { ignoreValue: true })));
  await cluster.until(() => second.status.repaired.database === 1);
  await cluster.healed();
});

test("the read that finds the damage fails with a retryable status", async () => {
  const { cluster, second } = await started();
  await second.stop();
  await second.start();
  await second.flipBits();
  expect(() => dump(second.replica)).toThrow(expect.objectContaining({ code: Status.UNAVAILABLE }));
  await cluster.until(() => second.status.repaired.database === 1);
});

test("a donor without a leader applies what the damaged member knows to be committed", async () => {
  const { cluster, leader, second, third } = await started({ maxWals: 2 });
  const handler = third.handler as TransportHandler;
  third.handler = {
    ...handler,
    onMessages: (messages) => handler.onMessages(messages.map((one) => ({ ...one, commit: 0 }))),
  };
  for (let i = 0; i < 3; i++) await cluster.write(40);
  third.isCut = true;
  await cluster.write(1);
  leader.cutPower();
  await second.damage();
  await cluster.pass(1000);
  Object.assign(third, { handler, isCut: false });
  await cluster.healed();
});

test("a member that knows no address learns one from a peer that connects", async () => {
  const { cluster, second, third } = await started();
  await second.stop();
  for (const name of ["tables", "repair"]) await second.disk.remove(`/data/member/${name}`);
  await second.start({ initialCluster: [second] });
  await cluster.until(() => second.activity.includes("none is known"));
  second.handler?.onUnknownPeer?.(third.id, third.peerUrls);
  await cluster.healed();
});

test("a repair outlasts a disk that refuses every write", async () => {
  const { cluster, second } = await started({ maxRepairsPerHour: 1 });
  second.disk.fault = (operation, path) =>
    operation === "write" ? systemError("ENOSPC", path) : undefined;
  await second.damage();
  await cluster.write(3);
  await cluster.pass(3000);
  await cluster.until(() => second.status.damages[0]?.isBlocked);
  second.disk.fault = () => undefined;
  await cluster.healed();
});

test("a witness votes and acknowledges entries after its leader has died", async () => {
  const { cluster, leader, second, third } = await started();
  const release = holdDownloads(cluster);
  await second.suspend();
  await cluster.write(5);
  leader.cutPower();
  await cluster.write(5);
  expect([cluster.leader?.name, second.serving]).toEqual([third.name, undefined]);
  release();
  await cluster.healed();
});

test("a witness whose log cannot be written stops with that error", async () => {
  const { cluster, second } = await started();
  holdDownloads(cluster);
  await second.suspend();
  await cluster.write(1);
  second.disk.fault = (_, path) => (path.endsWith(".wal") ? systemError("EIO", path) : undefined);
  await cluster.write(1);
  await cluster.until(() => second.failure);
  expect(second.failure?.message).toContain("EIO");
});

test("a witness passes a leadership transfer on", async () => {
  const { cluster, leader, second, third } = await started();
  holdDownloads(cluster);
  await second.suspend();
  await cluster.write(1);
  leader.replica.reconfigurer.moveLeader(second.id).catch(() => {});
  await cluster.pass(200);
  expect(cluster.leader?.name).toBe(third.name);
});

test("two damaged members repair from a lagging third without a leader", async () => {
  const { cluster, leader, second, third } = await started();
  third.isCut = true;
  await cluster.write(30);
  await Promise.all([leader.damage(), second.damage()]);
  third.isCut = false;
  await cluster.healed();
  expect(leader.status.found.log + second.status.found.log).toBe(0);
});

test("a member keeps its log if the only database is too old for it", async () => {
  const { cluster, leader, second, third } = await started({ maxWals: 1 });
  third.isCut = true;
  for (let i = 0; i < 4; i++) await cluster.write(40);
  leader.cutPower();
  second.replica.fail(new DatabaseDamagedError(manifest, 0, "the checksum is wrong"));
  await second.flipBits();
  third.isCut = false;
  await cluster.until(() => second.activity.includes("too old"));
  await third.stop();
  await leader.start();
  await cluster.healed();
});

test.each(["sound", "damaged"])("a database replaces a conflicting log that is %s", async (log) => {
  const { cluster, leader, second } = await started();
  leader.isCut = true;
  const propose = () => leader.replica.proposeAsync(...putCommand("lost", "stale".repeat(300)));
  for (let i = 0; i < 12; i++, await cluster.pass(25)) propose().catch(() => {});
  await cluster.write(8);
  // The damaged segment precedes the one from which the new database would continue.
  const names = (await leader.disk.list("/data/member/wal")).filter((name) =>
    name.endsWith(".wal"),
  );
  const bytes = names
    .map((name) => leader.disk.bytesOf(`/data/member/wal/${name}`))
    .find((one) => one.includes("stale"));
  if (log === "damaged") bytes?.write("S", bytes.indexOf("stale"));
  leader.replica.fail(new DatabaseDamagedError(manifest, 0, "the checksum is wrong"));
  await cluster.until(() => leader.serving);
  expect(leader.status.found.log).toBe(log === "sound" ? 0 : 1);
  expect(leader.replica.raftStatus().lastIndex).toBe(leader.replica.appliedIndex);
  expect(leader.replica.raftTerm).toBeGreaterThanOrEqual(second.replica.raftTerm);
  leader.isCut = false;
  await cluster.healed();
});

test("the leader serves a lagging witness from its WAL", async () => {
  const { cluster, second, third } = await started({ snapshotCatchupEntries: 2 });
  holdDownloads(cluster);
  await second.suspend();
  await cluster.pass(200);
  second.isCut = true;
  await cluster.write(30);
  second.isCut = false;
  third.cutPower();
  await cluster.write(1);
  expect(cluster.snapshotsSent).toBe(0);
});

const faults: Record<string, (member: ClusterMember, old: Map<string, Buffer>) => unknown> = {
  "a zeroed manifest": ({ disk }) => disk.replace(manifest, Buffer.alloc(500)),
  "an empty manifest": ({ disk }) => disk.replace(manifest, Buffer.alloc(0)),
  "a missing manifest": ({ disk }) => disk.remove(manifest),
  "missing tables": ({ disk }) => disk.remove("/data/member/tables"),
  "a database that was rolled back": async ({ disk }, old) => {
    for (const [path, bytes] of old) {
      if (!(await disk.exists(path))) await (await disk.open(path, "create-exclusive")).close();
      disk.replace(path, bytes);
    }
  },
};

test.each(Object.entries(faults))("starts with %s and outdated flags", async (_, fault) => {
  const { cluster, second } = await started({ maxWals: 1 });
  const paths = [manifest, ...(await second.tables())];
  const old = new Map(paths.map((path) => [path, Buffer.from(second.disk.bytesOf(path))]));
  for (let i = 0; i < 3; i++) await cluster.write(40);
  await second.stop();
  await fault(second, old);
  await second.start({ initialCluster: [second] });
  await cluster.healed();
  expect(second.status.found).toEqual({ database: 1, hash: 0, log: 0 });
});

test("every member corrects a flipped bit in its manifest when it starts", async () => {
  const { cluster } = await started();
  for (const member of cluster.members) await member.stop();
  for (const [at, member] of cluster.members.entries()) {
    const bytes = member.disk.bytesOf(manifest);
    const offset = [16, 100, bytes.length - 1][at] as number;
    bytes.writeUInt8(bytes.readUInt8(offset) ^ 1, offset);
    member.disk.replace(manifest, bytes);
    await expect(member.start({ autoRepair: false })).rejects.toThrow("is damaged at byte");
    await member.start();
    expect(member.status.repaired.database).toBe(1);
  }
  await cluster.healed();
});

test("repairs a member that has lost its tables, its log and its list of peers", async () => {
  const { cluster, second } = await started();
  await second.stop();
  for (const name of ["tables", "repair", "wal"]) await second.disk.remove(`/data/member/${name}`);
  await second.start({ rejoin: true });
  await cluster.healed();
  expect(second.status.repaired).toEqual({ database: 1, hash: 0, log: 1 });
});

test("a member that has replayed only its first founder still knows its peers", async () => {
  const { cluster, second } = await started();
  const { replica } = second;
  replica.membership.restore({ members: replica.members().slice(0, 1), removed: [] });
  replica.fail(new DatabaseDamagedError(manifest, 0, "the checksum is wrong"));
  await cluster.healed();
  expect(second.status.repaired.database).toBe(1);
});

test("tries another donor if one hangs or finds its own damage", async () => {
  const { cluster, leader, second, third } = await started();
  let downloads = 0;
  const chunks = { [Symbol.asyncIterator]: () => ({ next: () => new Promise<never>(() => {}) }) };
  cluster.onOffer = async (offer, { isProbe }) =>
    isProbe || ++downloads !== 2 ? offer : { ...offer, chunks };
  await third.flipBits();
  await second.damage();
  await cluster.healed();
  expect([leader, second, third].map(({ status }) => status.repaired.database)).toEqual([0, 1, 1]);
});

test("changes no database if every value is damaged everywhere, and keeps serving", async () => {
  const { cluster, second } = await started();
  const files = () => Promise.all(cluster.members.map((member) => member.tables(quarantine)));
  for (const member of cluster.members) await member.flipBits();
  await second.damage();
  const isBlocked = ({ activity, serving }: ClusterMember) =>
    serving && /all are damaged.*no member can supply.*Keep the cluster running/.test(activity);
  await cluster.until(() => cluster.members.every(isBlocked));
  await cluster.write(1);
  second.cutPower();
  await expect(second.start({ autoRepair: false })).rejects.toThrow("is damaged at byte");
  await second.start();
  await cluster.until(() => isBlocked(second));
  await cluster.write(1);
  expect(await files()).toEqual([[], [], []]);
});

test("members recover without a donor after read errors on all of them have passed", async () => {
  const { cluster } = await started();
  for (const { disk } of cluster.members)
    disk.fault = (_, path) => (path.includes("/tables/") ? systemError("EIO", path) : undefined);
  await cluster.run(Promise.all(cluster.members.map(({ replica }) => replica.scrub())));
  await cluster.pass(1000);
  expect(cluster.members.filter(({ status }) => status.damages.length > 0)).toHaveLength(3);
  for (const { disk } of cluster.members) disk.fault = () => undefined;
  await cluster.healed();
});

test("survives a power cut at each step of the replacement", async () => {
  const { cluster, second } = await started({ maxRepairsPerHour: 99 });
  for (let step = 1; ; step++) {
    let left = step;
    second.disk.fault = (operation, path) => {
      const isStep = operation === "rename" || (operation === "syncFolder" && path === quarantine);
      if (!isStep || second.serving || --left !== 0) return undefined;
      second.cutPower();
      return systemError("EIO", path);
    };
    await second.suspend();
    await cluster.until(() => left === 0 || second.serving);
    if (left > 0) return expect(step).toBeGreaterThan(8);
    await second.start({ maxRepairsPerHour: 99 });
    await cluster.healed();
    expect((await cluster.run(second.replica.scrub())).findings).toEqual([]);
  }
});

test("waits on a full disk, and gives up the damaged files if only one database fits", async () => {
  const { cluster, second, third } = await started();
  await cluster.write(200);
  const { totalBytes } = third.replica.store.size();
  const { replica } = second;
  second.freeBytes = async () => 0;
  await second.damage();
  await cluster.until(() => second.activity.includes("MiB of free space"));
  expect(second.activity).toMatch(/^waiting for disk space: this member needs 9 MiB [^.]*$/);
  expect(second.status.damages[0]?.isBlocked).toBe(true);
  expect(second.serving).toBe(replica);
  expect((await second.tables()).length).toBeGreaterThan(1);
  second.freeBytes = async () => ((await second.tables()).length > 1 ? 1.5 : 2.5) * totalBytes;
  await cluster.healed();
  expect(await second.tables(quarantine)).toHaveLength(1);
});

test("stops after too many repairs of either kind, also across restarts", async () => {
  const limit = { maxRepairsPerHour: 2 };
  const { cluster, second } = await started(limit);
  second.replica.fail(new WalCorruptError("/data/member/wal", 0, "a checksum is wrong"));
  await cluster.healed();
  await second.damage();
  await cluster.healed();
  await second.damage();
  await cluster.until(() => second.failure);
  expect(second.failure?.message).toMatch(/2 repairs within an hour.*--max-repairs-per-hour/);
  await second.stop();
  await expect(second.start(limit)).rejects.toThrow("2 repairs within an hour");
  cluster.clock.suspend(3_600_000);
  await second.start(limit);
  await cluster.healed();
});

test("stops after too many repairs of its log alone", async () => {
  const { cluster, second } = await started({ maxRepairsPerHour: 1 });
  const damage = () => new WalCorruptError("/data/member/wal", 0, "a checksum is wrong");
  second.replica.fail(damage());
  await cluster.healed();
  second.replica.fail(damage());
  await cluster.until(() => second.failure);
  expect(second.failure?.message).toContain("within an hour");
});

test("stops if its disk keeps failing to store the download", async () => {
  const { cluster, second } = await started({ maxRepairsPerHour: 3 });
  second.disk.fault = (operation, path) =>
    operation === "write" && path.includes("fetched") ? systemError("EIO", path) : undefined;
  await second.damage();
  await cluster.until(() => {
    expect(second.activity).not.toContain("stop them all");
    return second.failure;
  });
  expect(second.failure?.message).toMatch(/disk is probably failing.*EIO/);
});

test("serves with its damage among peers that run etcd, and stops only if it cannot", async () => {
  const { cluster, second } = await started();
  cluster.onOffer = () => Promise.reject(new StatusError(Status.UNIMPLEMENTED, "it runs etcd"));
  const { replica } = second;
  await second.damage();
  await cluster.until(() => /runs etcd.*cannot rebuild/.test(second.activity));
  await cluster.run(replica.proposeAsync(...putCommand("key0", "new")));
  await second.stop();
  await second.disk.remove("/data/member/tables");
  await second.start();
  await cluster.until(() => second.failure);
  expect(second.failure?.message).toMatch(/is damaged at byte.*run etcd or an earlier release/);
});

test("stops at the first damage if repair is off", async () => {
  const { cluster, second } = await started({ autoRepair: false });
  await second.damage();
  await cluster.until(() => second.failure);
  expect(second.failure?.message).toMatch(/^Cannot read the database/);
});

test("a donor refuses a stranger and another cluster", async () => {
  const { leader, second } = await started();
  const { clusterId, donor } = leader.replica;
  const request = {
    clusterId,
    memberId: second.id,
    committed: { index: 0, term: 0 },
    isProbe: false,
  };
  for (const wrong of [{ memberId: 7n }, { clusterId: 7n }]) {
    const offer = donor.offer({ ...request, ...wrong }, new AbortController().signal);
    await expect(offer).rejects.toMatchObject({ code: Status.PERMISSION_DENIED });
  }
});

test.each([".wal", "/member/tables/"])("a repair waits for a descriptor for %s", async (part) => {
  const { cluster, second } = await started();
  second.disk.fault = (operation, path) =>
    operation === "open" && !second.serving && path.includes(part)
      ? systemError("EMFILE", path)
      : undefined;
  await second.suspend();
  await cluster.pass(1500);
  expect([second.failure, second.serving]).toEqual([undefined, undefined]);
  second.disk.fault = () => undefined;
  await cluster.healed();
});

/** Empties the log of a running member, which must then ask its peers for its identity. */
async function loseLog({ disk, replica }: ClusterMember): Promise<void> {
  for (const name of await disk.list("/data/member/wal"))
    disk.replace(`/data/member/wal/${name}`, Buffer.alloc(0));
  // This member could rewrite a damaged log from memory, but not one that has lost entries.
  replica.fail(new LogLostError(2, 1));
}

test("the signal of a completed start does not abort a later repair", async () => {
  const { cluster, second } = await started();
  const start = new AbortController();
  await second.stop();
  await second.start({}, { signal: start.signal });
  start.abort();
  await loseLog(second);
  await cluster.healed();
});

test("closes at once while a repair waits for its peers", async () => {
  const { cluster, leader, second, third } = await started();
  leader.isCut = third.isCut = true;
  await loseLog(second);
  await cluster.pass(500);
  const startedMs = cluster.clock.now();
  await second.stop();
  expect(cluster.clock.now() - startedMs).toBeLessThan(500);
});

test("keeps the damaged file on a small disk after its directory has moved", async () => {
  const { cluster, second, third } = await started();
  const file = ((await second.tables())[0] as string).replace("/data", "/old");
  second.freeBytes = async () => 3 * third.replica.store.size().totalBytes;
  second.replica.fail(new DatabaseDamagedError(file, 0, "a block's checksum is wrong"));
  await cluster.healed();
  expect(await second.tables(quarantine)).toHaveLength(1);
});

test.each([true, false])(
  "a running single member survives the loss of its log's end only if it can flush (%s)",
  async (canFlush) => {
    const cluster = new RepairCluster();
    const member = cluster.members[0] as ClusterMember;
    await member.start({
      initialCluster: [member],
      flushDelayMs: 60_000,
      walSegmentBytes: 2 ** 20,
    });
    await cluster.write(20);
    await cluster.write(5);
    expect(member.replica.store.isDirty).toBe(true);
    const [segment] = await member.disk.list("/data/member/wal");
    member.disk.bytesOf(`/data/member/wal/${segment}`).fill(255, 1024, 4096);
    member.disk.fault = (operation, path) =>
      !canFlush && operation === "write" && path.includes("tables")
        ? systemError("EIO", path)
        : undefined;
    await cluster.run(member.replica.scrub());
    await cluster.until(() => member.failure ?? member.serving);
    if (canFlush) await cluster.healed();
    else expect(member.failure).toBeInstanceOf(WalCorruptError);
  },
);
