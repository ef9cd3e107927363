// Tests that the WAL's preallocation leaves a disk's bandwidth and last free space to other writes.

import { setImmediate } from "node:timers/promises";
import { expect, test } from "vitest";
import { diskWithoutSync } from "../../io/disk/disk-without-sync.ts";
import { MemoryDisk } from "../../io/testing/memory-disk.ts";
import { openWal } from "./testing/open-wal.ts";
import { Wal } from "./wal.ts";

const mebibyte = 1024 * 1024;
const options = { folder: "/wal", segmentBytes: 4 * mebibyte };
const data = Buffer.alloc(mebibyte / 40, 1);

async function start(capacityBytes: number, segmentBytes = options.segmentBytes) {
  const memory = Object.assign(new MemoryDisk(1), { capacityBytes });
  const freeBytes = async () => memory.availableBytes(Number.POSITIVE_INFINITY);
  const disk = diskWithoutSync(Object.assign(memory, { freeBytes }));
  const wal = await Wal.create({ ...options, segmentBytes, nodeId: 1n, clusterId: 2n }, { disk });
  let index = 0;
  /** Appends entries, and returns the preallocated bytes after each. */
  const append = async (count: number, entryData = data) => {
    const ahead: number[] = [];
    while (ahead.length < count) {
      await wal.append([{ term: 1, index: ++index, type: 0, data: entryData }], undefined, true);
      await setImmediate();
      ahead.push(memory.capacityBytes - (await freeBytes()) - index * entryData.length);
    }
    return ahead;
  };
  return { memory, disk, wal, append };
}

test("preallocates little on a nearly full disk, also across segments", async () => {
  const { disk, wal, append } = await start(16 * mebibyte);
  const ahead = await append(170);
  expect(Math.max(...ahead)).toBeLessThan(1.3 * mebibyte);
  // Some space stays preallocated, so that an append does not wait for zeros.
  expect(Math.min(...ahead.slice(0, 150))).toBeGreaterThan(data.length);
  expect(wal.lastSegment.sequence).toBe(1);
  await wal.close();
  const opened = await openWal(options, { disk });
  expect(opened.recovered.lastIndex).toBe(170);
  await opened.wal.close();
});

test("preallocates the whole segment and the start of the next one again once space is freed", async () => {
  const { memory, wal, append } = await start(16 * mebibyte);
  await append(60);
  memory.capacityBytes = 1024 * mebibyte;
  const spareBytes = 2.5 * mebibyte;
  expect((await append(30)).at(-1)).toBe(options.segmentBytes + spareBytes - 90 * data.length);
  await wal.close();
});

test("preallocates 1 MiB at a time as the log grows", async () => {
  const { wal, append } = await start(1024 * mebibyte, 64 * mebibyte);
  const ahead = await append(220);
  const added = ahead.slice(1).map((bytes, at) => bytes - (ahead[at] as number));
  expect(Math.max(...added)).toBeLessThanOrEqual(mebibyte);
  expect(Math.min(...ahead.slice(170))).toBeGreaterThanOrEqual(4 * mebibyte);
  await wal.close();
});

test("preallocates 128 KiB at a time between small appends", async () => {
  const { wal, append } = await start(1024 * mebibyte, 64 * mebibyte);
  const ahead = await append(1000, data.subarray(0, 3000));
  const added = ahead.slice(1).map((bytes, at) => bytes - (ahead[at] as number));
  expect(Math.max(...added)).toBeLessThanOrEqual(mebibyte / 8);
  expect(ahead.at(-1)).toBeGreaterThan(2 * mebibyte);
  await wal.close();
});
