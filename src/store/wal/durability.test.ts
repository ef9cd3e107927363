// Tests what must survive a power loss, on a disk that gives only the guarantees of POSIX.

import { expect, test } from "vitest";
import { MemoryDisk, systemError } from "../../io/testing/memory-disk.ts";
import { segmentFileName } from "./format.ts";
import { openWal } from "./testing/open-wal.ts";
import { Wal, WalFailedError, WalFullError } from "./wal.ts";

const options = { folder: "/data/wal", segmentBytes: 4_000, nodeId: 7n, clusterId: 8n };
const voted = { term: 2, vote: 9n, commit: 0 };
const seeds = [1, 2, 3, 4, 5, 6, 7, 8];
const entry = (index: number, sizeBytes = 10) => ({
  term: 1,
  index,
  type: 0,
  data: Buffer.alloc(sizeBytes, index),
});
const snapshot = (index: number) => ({ index, term: 1, confState: Buffer.of(8, 7) });
const newDisk = (seed = 1) => Object.assign(new MemoryDisk(seed), { reordersNames: true });

async function create(disk = newDisk()) {
  return { disk, wal: await Wal.create(options, { disk }) };
}

function afterCrash(disk: MemoryDisk, index?: number) {
  disk.crash();
  return openWal({ ...options, from: index === undefined ? undefined : { index } }, { disk });
}

test.each([false, true])(
  "a new log and a new segment are durable (directory exists: %s)",
  async (exists) => {
    for (const seed of seeds) {
      const disk = newDisk(seed);
      if (exists) await disk.makeFolder(options.folder);
      await create(disk);
      const { wal } = await afterCrash(disk);
      await wal.appendAtomically([entry(1)], voted);
      expect(wal.segmentCount).toBe(2);
      expect((await afterCrash(disk)).recovered.entries).toEqual([entry(1)]);
    }
  },
);

test("creating a log replaces neither an existing log nor other files", async () => {
  const disk = newDisk();
  await disk.makeFolder(options.folder);
  disk.replace(`${options.folder}/notes`, Buffer.of(1));
  await (await create(disk)).wal.append([entry(1)], voted, true);
  await expect(create(disk)).rejects.toThrow("already contains one");
  expect((await afterCrash(disk)).recovered.entries).toEqual([entry(1)]);
  expect(await disk.list(options.folder)).toEqual([segmentFileName(0, 0), "notes"]);
});

test("opening a log syncs the name of a segment that a killed process left unsynced", async () => {
  for (const seed of seeds) {
    const { disk, wal } = await create(newDisk(seed));
    disk.syncFolder = async () => {};
    await wal.appendAtomically([entry(1)], voted);
    disk.syncFolder = MemoryDisk.prototype.syncFolder;
    await (await openWal(options, { disk })).wal.append([entry(2)], undefined, true);
    expect((await afterCrash(disk)).recovered.lastIndex).toBe(2);
  }
});

test("a vote without entries is durable, and so are entries without mustSync", async () => {
  const { disk, wal } = await create();
  await wal.append([], voted, true);
  const again = await afterCrash(disk);
  expect(again.recovered.hardState).toEqual(voted);
  await again.wal.append([entry(1)], undefined, false);
  expect((await afterCrash(disk)).recovered.entries).toEqual([entry(1)]);
});

test("a deferred hard state is written once, after the writes that were queued before it", async () => {
  const { disk, wal } = await create();
  await Promise.all([
    wal.append([entry(1)], voted, true),
    wal.append([], { ...voted, commit: 1 }, false),
  ]);
  await wal.append([entry(2)], undefined, true);
  const again = await afterCrash(disk);
  expect(again.recovered.hardState?.commit).toBe(1);
  const later = { term: 3, vote: 7n, commit: 2 };
  await again.wal.append([], { ...voted, commit: 2 }, false);
  await again.wal.append([], later, true);
  await again.wal.append([entry(3)], undefined, true);
  expect((await afterCrash(disk)).recovered.hardState).toEqual(later);
});

test.each([false, true])(
  "a vote outlives the segment that recorded it (reopened: %s)",
  async (reopens) => {
    let { disk, wal } = await create();
    await wal.append([entry(1, 5_000)], voted, true);
    if (reopens) ({ wal } = await afterCrash(disk));
    await wal.append([entry(2)], undefined, true);
    await wal.saveSnapshot(snapshot(2));
    await wal.release(2);
    expect(wal.segmentCount).toBe(1);
    expect((await afterCrash(disk, 2)).recovered.hardState).toEqual(voted);
  },
);

test.each([
  [2, 4],
  [4, 2],
])(
  "with a snapshot at %i, releasing %i keeps the entries after the lower one",
  async (at, index) => {
    const { disk, wal } = await create();
    for (let i = 1; i <= 5; i++) await wal.append([entry(i, 5_000)], { ...voted, commit: i }, true);
    await wal.saveSnapshot(snapshot(at));
    await (await afterCrash(disk)).wal.release(index);
    expect((await afterCrash(disk)).recovered.entries.map((one) => one.index)).toEqual([
      2, 3, 4, 5,
    ]);
  },
);

test("a torn write is erased, so that a shorter append is not followed by its remains", async () => {
  const { disk, wal } = await create();
  await wal.append([entry(1, 3_000)], undefined, true);
  const path = `${options.folder}/${segmentFileName(0, 0)}`;
  disk.replace(path, disk.bytesOf(path).fill(0, 1024, 1536));
  await (await afterCrash(disk)).wal.append([entry(1)], undefined, true);
  expect((await afterCrash(disk)).recovered.entries).toEqual([entry(1)]);
});

test.each([1, 2])(
  "a batch that reached the disk but was refused is removed (%i failures)",
  async (count) => {
    const disk = newDisk();
    let failures = 0;
    disk.open = async (path, mode) => {
      const file = await MemoryDisk.prototype.open.call(disk, path, mode);
      const write = file.write.bind(file);
      file.write = async (...parameters) => {
        // The second failure is that of the erasing write, which has no effect.
        if (failures <= 0 || failures === count) await write(...parameters);
        if (failures-- > 0) throw systemError("ENOSPC", path);
      };
      return file;
    };
    const { wal } = await create(disk);
    await wal.append([entry(1)], voted, true);
    failures = count;
    await expect(wal.append([entry(2), entry(3)], undefined, true)).rejects.toThrow(WalFullError);
    expect((await afterCrash(disk)).recovered.entries).toEqual([entry(1)]);
  },
);

test("the log fails for good if it cannot erase a refused batch", async () => {
  const { disk, wal } = await create();
  const codes = ["ENOSPC", "EIO"];
  disk.fault = (_, path) =>
    codes.length > 0 ? systemError(codes.shift() as string, path) : undefined;
  await expect(wal.append([entry(1)], voted, true)).rejects.toThrow(WalFailedError);
  await expect(wal.append([], voted, false)).rejects.toThrow(WalFailedError);
});

test("keeps the data of entries that outgrow the encoder's buffer or are not Buffers", async () => {
  const { disk, wal } = await create();
  const entries = [entry(1, 100), entry(2, 300_000), entry(3)];
  await wal.append(
    entries.map((one) => ({ ...one, data: new Uint8Array(one.data) })),
    voted,
    true,
  );
  const found = (await afterCrash(disk)).recovered.entries;
  expect(entries.map(({ data }, at) => data.equals(found[at]!.data))).toEqual([true, true, true]);
});
