// Tests that the WAL is bounded in bytes even when far fewer entries than --snapshot-count are
// written.

import { expect, onTestFinished, test } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { MemoryDisk, systemError } from "../../../io/testing/memory-disk.ts";
import { recover } from "../../wal/recover.ts";
import { Wal } from "../../wal/wal.ts";
import { type Log, MemoryLog } from "../log/log.ts";
import { MemberMetrics } from "../metrics/member-metrics.ts";
import type { MemberOptions } from "../open-member.ts";
import { TakeoverLog } from "../snapshot/adopt-etcd-data.ts";
import { bytes, MemberWorld } from "../testing/member-world.ts";
import { LogRelease } from "./log-release.ts";

/** Two of these values fill a WAL segment. */
const value = "v".repeat(40_000);

async function openWorld(options: Partial<MemberOptions>): Promise<MemberWorld> {
  const world = new MemberWorld(1, { snapshotCount: 10_000, ...options });
  await world.open();
  onTestFinished(() => world.close());
  return world;
}

async function segmentsAfterSettling(world: MemberWorld): Promise<number> {
  await world.pass(1000);
  return (await world.disk.list("/data/member/wal")).filter((name) => name.endsWith(".wal")).length;
}

test("large values release the WAL, and survive a crash afterwards", async () => {
  const world = await openWorld({ maxWals: 2 });
  for (let i = 0; i < 20; i++) await world.put("key", value + i);
  expect(await segmentsAfterSettling(world)).toBe(2);
  await world.reopen();
  expect(world.get("key")).toBe(value + 19);
});

test.each([
  { maxWals: 2, segments: 2 },
  { maxWals: 0, segments: 11 },
])("large commands that change nothing are not replayed: %o", async ({ maxWals, segments }) => {
  const world = await openWorld({ maxWals });
  await world.pass(1000);
  const put = {
    request: { $case: "requestPut" as const, value: { key: bytes("key"), value: bytes(value) } },
  };
  for (let i = 0; i < 20; i++) await world.txn({ failure: [put] });
  expect(await segmentsAfterSettling(world)).toBe(segments);
  expect(world.replica.store.consistentIndex).toBe(world.replica.appliedIndex);
});

test("a restarted member releases old segments without waiting for writes", async () => {
  const world = await openWorld({ maxWals: 0 });
  for (let i = 0; i < 20; i++) await world.put("key", value);
  expect(await segmentsAfterSettling(world)).toBe(11);
  Object.assign(world.options, { maxWals: 2 });
  await world.reopen();
  expect(await segmentsAfterSettling(world)).toBe(2);
});

function createRelease(log: Omit<Log, "storeAbsences">, applied: number) {
  const [raw, catchUps] = [{ applied }, { retainedIndex: Number.POSITIVE_INFINITY }];
  const world = { clock: new ManualClock(), metrics: new MemberMetrics(), logger: silentLogger };
  const release = new LogRelease({ snapshotCount: 100 }, { ...world, log, raw, catchUps });
  return { release, raw, catchUps };
}

const snapshot = { index: 100, term: 1, confState: Buffer.alloc(0) };

test("delays the release for followers that are catching up", async () => {
  const released: number[] = [];
  const log = Object.assign(new MemoryLog(), {
    release: async (index: number) => void released.push(index),
  });
  const { release, catchUps } = createRelease(log, 100);
  catchUps.retainedIndex = 50;
  await release.onFlushed(snapshot);
  expect(release.isDue(100)).toBe(false);
  catchUps.retainedIndex = Number.POSITIVE_INFINITY;
  expect(release.isDue(100)).toBe(true);
  await release.onFlushed(snapshot);
  expect(released).toEqual([50, 100]);
});

test("a flush during a snapshot installation keeps the segments that the old database needs", async () => {
  const [disk, folder] = [new MemoryDisk(1), "/wal"];
  const wal = await Wal.create({ folder, nodeId: 1n, clusterId: 1n, segmentBytes: 500 }, { disk });
  for (let index = 1; index <= 20; index++) {
    const entry = { term: 1, index, type: 0, data: Buffer.alloc(200) };
    await wal.append([entry], { term: 1, vote: 0n, commit: index }, true);
  }
  // The member has applied entry 20, but its old database was last flushed at entry 5.
  const { release, raw } = createRelease(wal, 20);
  await wal.append([], { term: 1, vote: 0n, commit: snapshot.index }, false);
  await wal.saveSnapshot(snapshot);
  await release.onFlushed(snapshot);
  const { recovered } = await recover(disk, folder, { index: 5 });
  expect(recovered.snapshot.index).toBe(snapshot.index);

  raw.applied = snapshot.index;
  expect(release.isDue(snapshot.index)).toBe(true);
  await release.onFlushed(snapshot);
  expect(wal.segmentCount).toBe(1);
  await wal.close();
});

test("the number of entries in etcd's WAL does not finish a takeover", () => {
  const takeover = { isFinished: false, finish: async () => {}, undo: async () => {} };
  const { release } = createRelease(new TakeoverLog(new MemoryLog(), takeover), 1_000_000);
  expect(release.isDue(1_000_000)).toBe(false);
});

test("a member that cannot flush releases the segments that its database already holds", async () => {
  const world = await openWorld({ maxWals: 0 });
  for (let i = 0; i < 20; i++) await world.put("key", value);
  expect(await segmentsAfterSettling(world)).toBe(11);
  world.database.commitError = systemError("ENOSPC", "db");
  for (let i = 0; i < 6; i++) await world.put(`unflushed${i}`, value);
  Object.assign(world.options, { maxWals: 1 });
  await world.reopen();
  expect(await segmentsAfterSettling(world)).toBe(5);
  await world.reopen();
  expect(world.all()).toHaveLength(7);
});
