// Tests what is specific to the LSM tree: compaction, the compaction thread, caches and the sizes of
// writes.

import { mkdtemp, readdir, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, onTestFinished, test, vi } from "vitest";
import { failpoints } from "../../../base/failpoint.ts";
import { Status } from "../../../base/status.ts";
import { installation } from "../../../io/installation.ts";
import { MemoryDisk, systemError } from "../../../io/testing/memory-disk.ts";
import { systemClock } from "../../../io/time/clock.ts";
import { TimeSlicer } from "../../../io/time/time-slicer.ts";
import { WriteBatch } from "../backend.ts";
import { countRows, inMemory, key, onDisk, write } from "../testing/numbered-rows.ts";
import { tinyTuning } from "../testing/tiny-tuning.ts";
import { CompactionWorker } from "./compaction/compaction-worker.ts";
import { FileWriter } from "./format/file-writer.ts";
import { type SSTable, sumOf } from "./format/version.ts";
import { LsmDatabaseFiles } from "./lsm-database-files.ts";
import { BlockCache } from "./read/block-cache.ts";
import { SSTableFile } from "./read/sstable-file.ts";
import { defaultTuning } from "./tuning.ts";

test("deleted rows stop counting as in use immediately, and the compaction thread reclaims their space", async () => {
  const run = vi.spyOn(CompactionWorker.prototype, "run");
  const backend = await onDisk();
  await write(backend, 0, 3000, 2048);
  expect(backend.size().totalBytes).toBeGreaterThan(6_000_000);
  await write(backend, 100, 3000);
  expect(backend.size().inUseBytes).toBeLessThan(300_000);
  await expect.poll(() => readdir(backend.versions.folder)).toHaveLength(1);
  expect(backend.size().totalBytes).toBeLessThan(300_000);
  expect(run).toHaveResolved();
  expect(countRows(backend)).toBe(100);
});

test("a large commit is split into files of bounded size that form one run and survive a restart", async () => {
  const { databases, backend } = await inMemory({
    targetFileBytes: 200_000,
    l0CompactionCommits: 100,
  });
  await write(backend, 0, 2000, 1000);
  const [run, ...others] = backend.versions.current.history;
  expect(others).toEqual([]);
  expect(Math.max(...(run?.segments ?? []).map(({ fileBytes }) => fileBytes))).toBeLessThan(
    400_000,
  );
  await backend.close();
  const reopened = await databases.open("/m/db");
  onTestFinished(() => reopened.close());
  expect(countRows(reopened)).toBe(2000);
});

test("reclaim frees the space of the last deletes in a series", async () => {
  const { backend } = await inMemory({ smallBytes: 1024 });
  await write(backend, 0, 2000, 1000);
  await write(backend, 1000, 2000);
  await expect.poll(() => backend.size().totalBytes).toBeLessThan(1_050_000);
  await write(backend, 950, 1000);
  backend.reclaim();
  await expect.poll(() => backend.size().totalBytes).toBeLessThan(1_000_000);
  expect(countRows(backend)).toBe(950);
});

test("leaves a little garbage in place", async () => {
  const { backend } = await inMemory({ smallBytes: 1024 });
  await write(backend, 0, 2000, 1000);
  await backend.defragment();
  const files = () => backend.versions.current.history.at(-1)?.segments.map(({ file }) => file);
  const before = files();
  await write(backend, 0, 400);
  backend.reclaim();
  // Further commits give a compaction the time to finish.
  for (let at = 0; at < 50; at++) await write(backend, at, at + 1, 1, "meta");
  expect(files()).toEqual(before);
});

test("a series of deletes does not rewrite the remaining rows again and again", async () => {
  const { backend } = await inMemory({ smallBytes: 1024 });
  await write(backend, 0, 2000, 1000);
  await backend.defragment();
  const addBlock = vi.spyOn(FileWriter.prototype, "addBlock");
  onTestFinished(() => addBlock.mockRestore());
  backend.deferReclaim();
  for (let at = 0; at < 800; at += 20) await write(backend, at, at + 20);
  backend.reclaim();
  await expect.poll(() => backend.size().totalBytes).toBeLessThan(1_260_000);
  const writtenBytes = addBlock.mock.calls.reduce((sum, [, length]) => sum + length, 0);
  expect(writtenBytes).toBeLessThan(6 * 800_000);
});

test("does not start the thread for an L0 compaction that only moves SSTables", async () => {
  const run = vi.spyOn(CompactionWorker.prototype, "run");
  const backend = await onDisk();
  for (let at = 0; at < 80; at += 10) await write(backend, at, at + 10, 220_000);
  await expect.poll(() => backend.versions.current.history).toHaveLength(1);
  expect(run).not.toHaveBeenCalled();
});

test("compacts on the main thread if the compaction thread cannot start", async () => {
  const backend = await onDisk();
  vi.spyOn(installation, "threadEntry").mockReturnValue(new URL("file:///nowhere.js"));
  await write(backend, 0, 1000, 2048);
  await write(backend, 10, 1000);
  await expect.poll(() => backend.size().totalBytes).toBeLessThan(100_000);
});

test.each(["ENOSPC", "EDQUOT"])(
  "reports %s as a full disk, and can still open and read the database",
  async (code) => {
    const { disk, databases, backend } = await inMemory();
    await write(backend, 0, 10, 10);
    disk.fault = (step, path) => (step === "write" ? systemError(code, path) : undefined);
    const full = {
      code: Status.RESOURCE_EXHAUSTED,
      message: expect.stringContaining("no space left"),
    };
    await expect(write(backend, 10, 20, 10)).rejects.toMatchObject(full);
    expect(await disk.list("/m/tables/1")).toEqual(["1-0"]);
    await backend.close();
    expect(countRows(await databases.open("/m/db"))).toBe(10);
  },
);

test("a failed defragmentation changes nothing, and the next one succeeds", async () => {
  const { backend } = await inMemory();
  await write(backend, 0, 100, 1000);
  await write(backend, 10, 100);
  const before = backend.size();
  failpoints.defragdbFail = { term: "", reach: async () => "some error", reachSync: () => "" };
  const failure = await backend.defragment().catch(String);
  failpoints.defragdbFail = undefined;
  expect(failure).toContain("some error");
  await expect(backend.defragment(AbortSignal.abort(new Error("given up")))).rejects.toThrow(
    "given up",
  );
  expect(backend.size()).toEqual(before);
  await backend.defragment();
  expect(backend.size().totalBytes).toBeLessThan(before.totalBytes / 4);
  expect(countRows(backend)).toBe(10);
});

test("commits stall when compactions fall behind, and append-only data is not rewritten repeatedly", async () => {
  const { backend } = await inMemory(tinyTuning);
  await write(backend, 0, 48, 10);
  await backend.defragment();
  const runs = () => backend.versions.current.history;
  const first = runs()[0]?.segments[0];
  for (let at = 48; at < 1000; at += 4) {
    await write(backend, at, at + 4, 10);
    expect(runs().length).toBeLessThan(30);
  }
  await backend.defragment();
  expect(runs()[0]?.segments[0]).toEqual(first);
  expect(countRows(backend)).toBe(1000);
});

test("a cached block is read only once, and its slot is freed when its file is removed", async () => {
  const { backend } = await inMemory();
  const load = vi.spyOn(BlockCache.prototype, "load");
  onTestFinished(() => load.mockRestore());
  const slotsOfRound = async () => {
    await write(backend, 0, 5000, 10);
    await backend.defragment();
    load.mockClear();
    expect(countRows(backend)).toBe(5000);
    const slots = load.mock.results.map(({ value }) => value);
    expect(countRows(backend)).toBe(5000);
    expect(load).toHaveBeenCalledTimes(slots.length);
    return load.mock.contexts.map((cache, at) => [cache, slots[at]] as const);
  };
  const first = await slotsOfRound();
  for (const [cache, slot] of await slotsOfRound())
    expect(first.some((one) => one[0] === cache && one[1] === slot)).toBe(true);
});

test("compacts away tombstones that scans skip repeatedly", async () => {
  const { backend } = await inMemory();
  await write(backend, 0, 1, 1_000_000, "meta");
  await write(backend, 0, 1000, 1);
  await write(backend, 0, 999);
  const tombstones = () => sumOf(backend.versions.current.history, "tombstones");
  expect(tombstones()).toBe(999);
  for (let scan = 0; scan < 200; scan++) expect(countRows(backend)).toBe(1);
  await expect.poll(tombstones).toBe(0);
});

test("a database replaced by a rename stays readable and does not overwrite the new manifest", async () => {
  const { disk, databases, backend } = await inMemory();
  await write(backend, 0, 5, 10);
  const next = await databases.open("/m/db.next");
  await write(next, 0, 7, 10);
  await databases.rename("/m/db.next", "/m/db");
  await write(next, 7, 9, 10);
  await expect(write(backend, 0, 1, 10)).rejects.toThrow("closed");
  expect(countRows(backend)).toBe(5);
  await Promise.all([next.close(), backend.close()]);
  expect(await disk.list("/m/tables")).toEqual(["2"]);
  expect(countRows(await databases.open("/m/db"))).toBe(9);
});

test("a large history SSTable is moved without rewriting, however much its commit wrote to other tables", async () => {
  const { backend } = await inMemory({ targetFileBytes: 1_000_000 });
  for (const [at, otherBytes] of [10, 50_000].entries()) {
    const batch = new WriteBatch();
    for (const row of [2 * at, 2 * at + 1])
      batch.put("history", key(row), Buffer.alloc(100_000, row));
    batch.put("meta", key(0), Buffer.alloc(otherBytes));
    await backend.commit(batch);
  }
  await backend.defragment();
  expect(backend.versions.files.names).toContain("1-0");
  expect(backend.versions.files.names).toContain("2-0");
  expect(backend.versions.files.names).not.toContain("1-1");
  expect(countRows(backend)).toBe(4);
});

test("a compaction fails before it fills the disk", async () => {
  const { backend, databases, disk } = await inMemory();
  await write(backend, 0, 2000, 2048);
  await write(backend, 1000, 1001, 2048);
  disk.capacityBytes = backend.size().totalBytes + 3_000_000;
  vi.spyOn(databases, "freeBytes").mockImplementation(async () => disk.availableBytes(1e9));
  await expect(backend.defragment()).rejects.toThrow("LSM compaction would fill the disk");
  expect(countRows(backend)).toBe(2000);
});

test.each([300, 1000])("a compaction of %i rows counts its pending write", async (rows) => {
  const { backend, databases } = await inMemory();
  await write(backend, 0, rows, 2048);
  await write(backend, 100, 101, 2048);
  vi.spyOn(databases, "freeBytes").mockResolvedValue(rows * 1000);
  await expect(backend.defragment()).rejects.toThrow("LSM compaction would fill the disk");
});

test("yields to the event loop while writing a large unsorted batch", async () => {
  const { backend } = await inMemory();
  const batch = new WriteBatch();
  for (let at = 0; at < 100_000; at++) batch.delete("history", key((at * 7919) % 50_000));
  const rest = vi.spyOn(TimeSlicer.prototype, "rest");
  onTestFinished(() => rest.mockRestore());
  await backend.commit(batch, () => {
    expect(sumOf(backend.versions.current.history, "rows")).toBe(50_000);
  });
  expect(rest.mock.calls.length).toBeGreaterThan(300);
});

test.each([
  ["calm", 0, 1, 6, 7],
  ["busy", 10, 0.001, 1, 2],
])(
  "sizes the writes of a 6 MB commit to the load of a %s member",
  async (_, turnMs, stepMs, least, most) => {
    let nowMs = 0;
    let others = setImmediate(function turn() {
      nowMs += turnMs;
      others = setImmediate(turn);
    });
    onTestFinished(() => clearImmediate(others));
    const clock = { ...systemClock, now: () => (nowMs += stepMs) };
    const backend = await new LsmDatabaseFiles({}, { disk: new MemoryDisk(1), clock }).open(
      "/m/db",
    );
    onTestFinished(() => backend.close());
    const drain = vi.spyOn(FileWriter.prototype, "drain");
    onTestFinished(() => drain.mockRestore());
    await write(backend, 0, 1600, 4000);
    expect(drain.mock.calls.length + 1).toBeGreaterThanOrEqual(least);
    expect(drain.mock.calls.length + 1).toBeLessThanOrEqual(most);
  },
);

test.each([
  ["a fast WAL", 0.3, 0, 300_000],
  ["a slow WAL", 5, 1_000_000, 4_400_000],
])("sizes the writes of commits and compactions beside %s", async (_, ms, least, most) => {
  let nowMs = 0;
  const clock = { ...systemClock, now: () => (nowMs += 0.2) };
  const backend = await new LsmDatabaseFiles({}, { disk: new MemoryDisk(1), clock }).open("/m/db");
  onTestFinished(() => backend.close());
  const sizes: number[] = [];
  const { drain } = FileWriter.prototype;
  const spy = vi.spyOn(FileWriter.prototype, "drain").mockImplementation(function (
    this: FileWriter,
  ) {
    sizes.push(this.bufferedBytes);
    return drain.call(this);
  });
  onTestFinished(() => spy.mockRestore());
  for (let at = 0; at < 200; at++) backend.noteLatency(ms);
  await write(backend, 0, 800, 4000);
  await write(backend, 400, 401);
  await backend.defragment();
  expect(sizes.length).toBeGreaterThan(3);
  expect(Math.min(...sizes)).toBeGreaterThan(least);
  expect(Math.max(...sizes)).toBeLessThan(most);
});

test("reads a Bloom filter ahead once after many lookups, but not after a single lookup", async () => {
  const { backend } = await inMemory();
  await write(backend, 0, 200_000, 1);
  const ahead = vi.spyOn(SSTableFile.prototype, "readAhead");
  onTestFinished(() => ahead.mockRestore());
  expect(backend.get("history", key(7))).toEqual(Buffer.of(7));
  expect(ahead).not.toHaveBeenCalled();
  for (let at = 0; at < 5000; at++) backend.get("history", key(at));
  const sstable = backend.versions.current.history[0]?.segments[0] as SSTable;
  const start = sstable.rootOffset + sstable.rootBytes;
  const pieces = ahead.mock.calls.map(([offset, length]) => [offset - start, length] as const);
  expect(pieces.sort(([a], [b]) => a - b)).toEqual([
    [0, 64 * 4104],
    [64 * 4104, 34 * 4104],
  ]);
});

test("the compaction thread stays alive between the L0 compactions of a slow writer, and exits when idle", async () => {
  const folder = await mkdtemp(join(tmpdir(), "lsm-"));
  const worker = new CompactionWorker();
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  onTestFinished(async () => {
    vi.useRealTimers();
    await worker.close();
    await rm(folder, { recursive: true });
  });
  const job = { folder, number: 1, inputs: [], tuning: defaultTuning };
  for (let round = 0; round < 2; round++) {
    await worker.run(job, new AbortController().signal);
    // Simulate one flush per second.
    vi.advanceTimersByTime(defaultTuning.l0CompactionCommits * 1000 + 2000);
    expect(worker.isRunning).toBe(true);
  }
  vi.advanceTimersByTime(10_000);
  expect(worker.isRunning).toBe(false);
});
