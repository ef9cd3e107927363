// Tests members whose files are deleted, replaced or truncated while they run.
import { expect, test } from "vitest";
import { createLogger } from "../../../base/log/logger.ts";
import { type MemoryDisk, systemError } from "../../../io/testing/memory-disk.ts";
import { putCommand } from "../testing/member-world.ts";
import { type ClusterMember, RepairCluster } from "../testing/repair-cluster.ts";

const wal = "/data/member/wal";
/** Nothing is flushed during a test, so the log has the only copy of the latest writes. */
const options = { flushDelayMs: 600_000, snapshotCount: 10_000 };

function segments(disk: MemoryDisk): string[] {
  const paths = disk.files("visible").map(({ path }) => path);
  return paths.filter((path) => path.endsWith(".wal")).sort();
}

const tail = (disk: MemoryDisk) => segments(disk).at(-1) as string;

const logFaults: Record<string, (disk: MemoryDisk) => void> = {
  "the last segment is deleted": (disk) => disk.erase(tail(disk)),
  "an older segment is deleted": (disk) => disk.erase(segments(disk).at(-2) as string),
  "the WAL directory is deleted": (disk) => disk.erase(wal),
  "the last segment is replaced": (disk) => disk.putBack(tail(disk), disk.bytesOf(tail(disk))),
  "the last segment is truncated": (disk) =>
    disk.edit(tail(disk), (bytes) => bytes.subarray(0, 100)),
};

async function startSingle(more = {}, limits = {}) {
  const cluster = new RepairCluster();
  const member = cluster.members[0] as ClusterMember;
  const start = () => member.start({ ...options, ...limits, initialCluster: [member] }, more);
  await start();
  return { cluster, member, start };
}

/** Writes several segments, and lets the members see the last one. */
async function fill(cluster: RepairCluster): Promise<void> {
  for (let round = 0; round < 3; round++) await cluster.write(50);
  await cluster.write(1);
  await cluster.pass(2100);
}

test.each(Object.entries(logFaults))("every member repairs itself if %s", async (_, fault) => {
  const cluster = new RepairCluster();
  const members = await cluster.start(options);
  await fill(cluster);
  for (const { disk } of members) fault(disk);
  await cluster.until(() => members.every(({ status }) => status.repaired.log === 1), 5000);
  for (const member of members) member.cutPower();
  for (const member of members) await member.start(options);
  await cluster.healed();
  expect(members.map(({ status }) => status.found.log)).toEqual([0, 0, 0]);
});

test.each(Object.entries(logFaults))("a single member loses nothing if %s", async (_, fault) => {
  const { cluster, member, start } = await startSingle();
  await fill(cluster);
  fault(member.disk);
  await cluster.until(() => member.status.repaired.log === 1, 5000);
  member.cutPower();
  await start();
  await cluster.healed();
});

test.each(Object.entries(logFaults))(
  "neither blames the disk nor stops if %s",
  async (_, fault) => {
    const lines: string[] = [];
    const write = (line: string) => void lines.push(line);
    const logger = createLogger({ level: "warn", format: "json", write, now: () => 0 });
    const { cluster, member } = await startSingle({ logger }, { maxRepairsPerHour: 1 });
    for (const count of [1, 2]) {
      await fill(cluster);
      fault(member.disk);
      await cluster.until(() => member.status.repaired.log === count && member.serving, 5000);
    }
    expect(lines.join()).toContain("find out what deletes");
    expect(lines.join()).not.toContain("check the disk");
  },
);

const lateFaults: typeof logFaults = {
  ...logFaults,
  "the tables are deleted": (disk) => disk.erase("/data/member/tables"),
  "the tables and the log are deleted": (disk) => {
    for (const path of ["/data/member/tables", "/data/member/db", wal]) disk.erase(path);
  },
};

test.each(Object.entries(lateFaults))(
  "a stop loses nothing if %s just before",
  async (_, fault) => {
    const { cluster, member, start } = await startSingle();
    await cluster.write(5);
    await cluster.run(member.replica.store.flush(member.replica.appliedIndex));
    await fill(cluster);
    fault(member.disk);
    await cluster.write(1);
    await member.stop();
    member.disk.crash();
    await start();
    await cluster.healed();
    expect(member.status.found).toEqual({ database: 0, hash: 0, log: 0 });
  },
);

test("a cluster that is stopped just after its logs were deleted starts again", async () => {
  const cluster = new RepairCluster();
  const members = await cluster.start(options);
  await fill(cluster);
  for (const { disk } of members) disk.erase(wal);
  await Promise.all(members.map((member) => member.stop()));
  for (const member of members) await member.start(options);
  await cluster.healed();
  expect(members.map(({ status }) => status.found.log)).toEqual([0, 0, 0]);
});

test.each([wal, "/data/member/tables"])(
  "a stop fails if it cannot write %s again",
  async (path) => {
    const { cluster, member } = await startSingle();
    await cluster.write(5);
    await cluster.run(member.replica.store.flush(member.replica.appliedIndex));
    member.disk.erase(path);
    member.disk.fault = (operation, one) =>
      operation === "write" ? systemError("ENOSPC", one) : undefined;
    await expect(member.stop()).rejects.toThrow("Cannot save the member's data");
  },
);

test("a leader that cannot create its next segment keeps its vote and its entries", async () => {
  const cluster = new RepairCluster();
  const [leader, , third] = await cluster.start();
  await third.stop();
  await cluster.write(60);
  leader.disk.erase(wal);
  const { replica } = leader;
  const put = () => replica.proposeAsync(...putCommand("key0", "x".repeat(5000))).catch(() => {});
  for (let count = 0; count < 3; count++) await cluster.run(put());
  await cluster.until(() => leader.status.repaired.log === 1, 1000);
  await cluster.healed();
});

test.each(["db", "tables", "tables/1"])(
  "a single member restores %s from open files",
  async (name) => {
    const { cluster, member, start } = await startSingle();
    await fill(cluster);
    const { replica } = member;
    await cluster.run(replica.store.flush(replica.appliedIndex));
    member.disk.erase(`/data/member/${name}`);
    await cluster.until(() => member.status.repaired.database === 1, 3000);
    expect([member.serving, member.status.damages]).toEqual([replica, []]);
    member.cutPower();
    await start();
    expect(member.replica.store.consistentIndex).toBeGreaterThan(150);
    await cluster.healed();
  },
);

test("a scrub restores a deleted table file instead of advising a stop", async () => {
  const { cluster, member } = await startSingle();
  await cluster.write(20);
  await cluster.run(member.replica.store.flush(member.replica.appliedIndex));
  member.disk.erase((await member.tables())[0] as string);
  expect((await cluster.run(member.replica.scrub())).findings).toEqual([
    expect.stringContaining("could be restored"),
  ]);
  expect(member.status.damages).toEqual([]);
});

test("a single member that can neither flush nor keep its log runs until it can", async () => {
  const lines: string[] = [];
  const write = (line: string) => void lines.push(line);
  const logger = createLogger({ level: "error", format: "json", write, now: () => 0 });
  const { cluster, member } = await startSingle({ logger });
  await fill(cluster);
  member.disk.fault = (operation, path) =>
    operation === "write" && path.includes("tables") ? systemError("ENOSPC", path) : undefined;
  member.disk.erase(tail(member.disk));
  await cluster.pass(5000);
  expect(member.replica.store.keyCount).toBe(151);
  expect(lines.filter((line) => line.includes("do not stop"))).toHaveLength(1);
  member.disk.fault = () => undefined;
  await cluster.until(() => member.status.repaired.log === 1);
  await cluster.healed();
});

test("released segments and compacted tables are not taken for a loss", async () => {
  const cluster = new RepairCluster();
  const members = await cluster.start({ maxWals: 1 });
  for (let round = 0; round < 12; round++) await cluster.write(40);
  for (const { status } of members) expect(status.found).toEqual({ database: 0, hash: 0, log: 0 });
});
