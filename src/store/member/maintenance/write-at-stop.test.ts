// Tests --bbolt-on-stop across power cuts and full disks. test/interop/takeover/ starts a real
// etcd on the result.

import { expect, test } from "vitest";
import { encodeUint64 } from "../../../base/bytes.ts";
import { recordingLogger } from "../../../base/testing/recording-logger.ts";
import { readAt, withFile } from "../../../io/disk/with-file.ts";
import { systemClock as clock } from "../../../io/time/clock.ts";
import { Store } from "../../mvcc/store.ts";
import { BboltFile } from "../../storage/bbolt/bbolt-file.ts";
import { decodeMetaPage, encodeMetaPage, type Meta } from "../../storage/bbolt/format.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import { recover } from "../../wal/recover.ts";
import { lastSnapshotRecord } from "../log/log-reach.ts";
import { buildDatabase } from "../snapshot/build-database.ts";
import { isPlaceholder } from "../snapshot/db-placeholder.ts";
import { MemberWorld } from "../testing/member-world.ts";
import { RepairCluster } from "../testing/repair-cluster.ts";

const path = "/data/member/snap/db";
const value = "v".repeat(20_000);

async function openWithData(seed = 1): Promise<MemberWorld> {
  const world = new MemberWorld(seed, { writesBboltOnStop: true });
  await world.open();
  for (const key of ["a", "b"]) await world.put(key, value);
  return world;
}

/** Resolves to the revision that etcd would find, or to undefined if bbolt would refuse the file. */
async function revisionForEtcd({ disk }: Pick<MemberWorld, "disk">): Promise<number | undefined> {
  const freelist = await withFile(disk, path, "read", (file) => readAt(file, 2 * 4096, 16));
  if (freelist.readUInt16LE(8) === 0) return undefined;
  // From here on bbolt would use the file, so it must be complete.
  const file = await BboltFile.open({ disk, path });
  await file.check().finally(() => file.close());
  const backend = new MemoryBackend();
  await buildDatabase({ disk, path, backend, clock });
  return Store.open({}, { backend }).currentRevision;
}

test("every stop leaves the current data, a snapshot record and one .snap file", async () => {
  const world = await openWithData();
  for (const revision of [3, 4]) {
    const { appliedIndex } = world.replica;
    await world.close();
    expect(await revisionForEtcd(world)).toBe(revision);
    const { index, term } = await lastSnapshotRecord(world.disk, "/data/member/wal");
    expect(index).toBe(appliedIndex);
    const name = Buffer.concat([encodeUint64(term), encodeUint64(index)]).toString("hex");
    const snap = `${name.slice(0, 16)}-${name.slice(16)}.snap`;
    expect(await world.disk.list("/data/member/snap")).toEqual([snap, "db"]);
    world.databases.onStep = (step) => expect(step).not.toMatch(/^open .*db\.part/);
    await world.open();
    await world.put("a", "later");
  }
  await world.close();
});

test("the whole log stays readable if its last entries changed nothing", async () => {
  const world = await openWithData();
  await world.pass(500);
  await world.delete("missing");
  const { appliedIndex } = world.replica;
  await world.close();
  const { recovered } = await recover(world.disk, "/data/member/wal", undefined);
  expect(recovered.hardState?.commit).toBe(appliedIndex);
  await world.open();
  expect(world.get("b")).toBe(value);
  await world.close();
});

test.each([
  [1_000_000, []],
  [60_000, [expect.stringContaining("--quota-backend-bytes")]],
])(
  "with a quota of %d bytes, a stop warns if etcd would refuse writes",
  async (quotaBytes, hints) => {
    const world = new MemberWorld(1, { writesBboltOnStop: true, quotaBytes });
    const { logger, lines } = recordingLogger();
    world.logger = logger;
    await world.open();
    for (let at = 0; at < 15; at++) await world.put(`key${at}`, "v".repeat(2100));
    await world.close();
    const warnings = lines("etcd needs a larger quota for this database");
    expect(warnings.map(({ hint }) => hint)).toEqual(hints);
  },
);

test("a tool that opened the file while the member ran reads the database", async () => {
  const world = await openWithData();
  const file = await world.disk.open(path, "read");
  await world.close();
  expect(await readAt(file, 0, await file.size())).toEqual(world.disk.bytesOf(path));
  expect(await revisionForEtcd(world)).toBe(3);
});

test("a crash leaves no outdated file, even after a start on a full disk without the flag", async () => {
  const world = await openWithData();
  await world.close();
  Object.assign(world.options, { writesBboltOnStop: false });
  world.disk.fault = (_, file) => (file === `${path}.tmp` ? new Error("no space") : undefined);
  await world.open();
  await world.put("c", "1");
  await world.crash();
  expect(await revisionForEtcd(world)).toBeUndefined();
  await world.open();
  expect(world.get("c")).toBe("1");
  await world.close();
});

test("the placeholder keeps etcd out even if a tool has rewritten the file without a freelist", async () => {
  const world = await openWithData();
  await world.close();
  const bytes = world.disk.bytesOf(path);
  const secondMeta = () => decodeMetaPage(world.disk.bytesOf(path).subarray(4096)) as Meta;
  encodeMetaPage({ ...secondMeta(), freelistPage: undefined }).copy(bytes, 4096);
  world.disk.replace(path, bytes);
  await world.open();
  expect(secondMeta().freelistPage).toBe(2);
  expect(await revisionForEtcd(world)).toBeUndefined();
  await world.close();
});

test("a power cut at any step of a stop and the next start leaves a complete file or none", async () => {
  const outcomes = new Set<number | undefined>();
  for (let crashAt = 0, hasCrashed = true; hasCrashed; crashAt++) {
    const world = await openWithData(crashAt);
    let step = 0;
    hasCrashed = await new Promise<boolean>((resolve) => {
      world.disk.fault = () => {
        if (step++ !== crashAt) return undefined;
        resolve(world.crash().then(() => true));
        return new Error("power loss");
      };
      const restart = async () => {
        await world.close();
        if (step <= crashAt) await world.open();
        if (step <= crashAt) resolve(false);
      };
      restart().catch(() => {});
    });
    world.disk.fault = () => undefined;
    outcomes.add(await revisionForEtcd(world));
    await world.reopen();
    expect([world.get("a"), world.get("b")], `step ${crashAt}`).toEqual([value, value]);
    expect(await revisionForEtcd(world)).toBeUndefined();
    expect(world.disk.bytesOf(path)).toHaveLength(16 * 1024);
    await world.close();
  }
  expect(outcomes).toEqual(new Set([undefined, 3]));
});

test.each(["/db", ".snap.part"])("a full disk at %s leaves the placeholder", async (suffix) => {
  const world = await openWithData();
  let writes = suffix === "/db" ? 2 : 1;
  world.disk.fault = (operation, file) =>
    operation === "write" && file.includes("/snap/") && file.endsWith(suffix) && --writes === 0
      ? new Error("no space")
      : undefined;
  await world.close();
  expect(await isPlaceholder(world.disk, path)).toBe(true);
  expect(world.disk.bytesOf(path)).toHaveLength(16 * 1024);
  await world.open();
  expect(world.get("b")).toBe(value);
  await world.close();
});

test("a member whose log is in doubt or whose data is damaged keeps etcd out", async () => {
  const cluster = new RepairCluster();
  const options = { writesBboltOnStop: true };
  const [leader, doubting, damaged] = await cluster.start(options);
  await doubting.stop();
  doubting.isCut = damaged.isCut = true;
  await doubting.disk.remove("/data/member/wal");
  await doubting.start(options);
  await leader.stop();
  await damaged.damage();
  for (const member of [doubting, damaged]) await member.stop();
  expect(await Promise.all([leader, doubting, damaged].map(revisionForEtcd))).toEqual([
    21,
    undefined,
    undefined,
  ]);
});
