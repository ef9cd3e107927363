import { expect, test, vi } from "vitest";
import { DiskReserve } from "../../../io/disk/disk-reserve.ts";
import { writeTextFile } from "../../../io/disk/text-file.ts";
import { ManualClock, settle } from "../../../io/testing/manual-clock.ts";
import { MemoryDisk } from "../../../io/testing/memory-disk.ts";
import { PutRequest } from "../../../wire/generated/rpc.ts";
import type { Store } from "../../mvcc/store.ts";
import { CommandField } from "../apply/command-field.ts";
import { DiskHeadroom } from "./disk-headroom.ts";

const mebibyte = 1024 * 1024;

async function start(disk: MemoryDisk, agents: number, freeBytes: number) {
  const reserve = new DiskReserve("/reserve", disk);
  const store = { memtableBytes: 0, backend: {}, range: () => ({ count: agents }) };
  const headroom = new DiskHeadroom(
    { dataDir: "/data" },
    {
      clock: new ManualClock(),
      disk: { freeBytes: async () => freeBytes },
      store: store as unknown as Store,
      reserve,
    },
  );
  for (let round = 0; round < 6; round++) await headroom.measure();
  const covers = (key: string) => {
    const message = PutRequest.encode(PutRequest.create({ key: Buffer.from(key) })).finish();
    return headroom.isReserved(CommandField.put, message, 0, message.length);
  };
  return { reserve, covers };
}

test("a store without agents keeps no reserve", async () => {
  const { reserve, covers } = await start(new MemoryDisk(1), 0, 1e10);
  expect([reserve.bytes, covers("scheduler/agents/one")]).toEqual([0, false]);
});

test.each([
  ["an idle member with ample space", 1e11, 0, 2],
  ["an idle member with little space", 1e9, 0, 20],
  ["a member that applies writes", 1e11, 1, 20],
])("%s measures as often as it needs to", async (_, freeBytes, revisionsPerSecond, expected) => {
  const clock = new ManualClock();
  const store = { memtableBytes: 0, backend: {}, currentRevision: 1 };
  const disk = { freeBytes: vi.fn(async () => freeBytes) };
  const headroom = new DiskHeadroom({ dataDir: "/data" }, { clock, disk, store: store as never });
  for (let second = 0; second < 20; second++) {
    store.currentRevision += revisionsPerSecond;
    headroom.tick();
    await settle();
    clock.advance(1000);
  }
  // Each measurement asks for the database's disk and the WAL's.
  expect(disk.freeBytes).toHaveBeenCalledTimes(2 * expected);
});

test("a small disk gets a small reserve", async () => {
  const { reserve } = await start(new MemoryDisk(1), 1, 20 * mebibyte);
  expect(reserve.bytes).toBe(8 * mebibyte);
});

test("the scheduler's records may use half of the reserve in each run", async () => {
  const disk = new MemoryDisk(1);
  const { reserve, covers } = await start(disk, 1, 20 * mebibyte);
  const keys = ["scheduler/agents/one", "scheduler-artifacts/chunks/a", "x"];
  expect(keys.map(covers)).toEqual([true, false, false]);
  disk.capacityBytes = reserve.bytes;
  for (let count = 0; covers("scheduler/agents/one"); count++)
    await writeTextFile(reserve.disk, `/wal-${count}`, Buffer.alloc(mebibyte));
  expect(reserve.bytes / mebibyte).toBeGreaterThan(2.5);
  expect(reserve.bytes / mebibyte).toBeLessThanOrEqual(4);
  expect((await start(disk, 1, 0)).covers("scheduler/agents/one")).toBe(true);
});
