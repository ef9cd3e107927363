// Tests that compactions of a large `history` table copy little and do not block each other.

import { expect, onTestFinished, test, vi } from "vitest";
import { Random } from "../../../../base/random.ts";
import { MemoryDisk } from "../../../../io/testing/memory-disk.ts";
import { WriteBatch } from "../../backend.ts";
import { tinyTuning } from "../../testing/tiny-tuning.ts";
import { filesOf, sumOf } from "../format/version.ts";
import { LsmDatabaseFiles } from "../lsm-database-files.ts";
import type { Tuning } from "../tuning.ts";
import { Merge } from "./merge-runs.ts";

const valueBytes = 100;
const key = (row: number) => Buffer.from(String(row).padStart(8, "0"));
const range = (from: number, to: number, step = 1) =>
  Array.from({ length: Math.ceil((to - from) / step) }, (_, at) => from + at * step);

/** Opens a database with 2,400 rows in dozens of SSTables, and a model of its contents. */
async function setUp(tuning: Partial<Tuning> = {}) {
  const disk = new MemoryDisk(1);
  const databases = new LsmDatabaseFiles(
    { ...tinyTuning, blockBytes: 1024, minWastedRows: 1e9, ...tuning },
    { disk },
  );
  const backend = await databases.open("/m/db");
  onTestFinished(() => backend.close());
  const model = new Map<number, number>();
  /** Fills the rows with `byte`, or deletes them. */
  const write = (rows: number[], byte?: number) => {
    const batch = new WriteBatch();
    for (const row of rows) {
      const replaced = model.delete(row) ? valueBytes : undefined;
      if (byte === undefined) batch.delete("history", key(row), replaced ?? 0);
      else batch.put("history", key(row), Buffer.alloc(valueBytes, byte), replaced);
      if (byte !== undefined) model.set(row, byte);
    }
    return backend.commit(batch);
  };
  const runs = () => backend.versions.current.history;
  await write(range(0, 2400), 0);
  await backend.defragment();
  const first = [...filesOf(runs()).keys()];
  const rewritten = () => first.filter((name) => !filesOf(runs()).has(name)).length;
  const checkAfterRestart = async () => {
    await backend.close();
    const reopened = await databases.open("/m/db");
    const found: unknown[] = [];
    reopened.scan("history", {}, (name, value) => found.push([Number(name), value[0]]) > 0);
    await reopened.close();
    expect(found).toEqual([...model].sort(([a], [b]) => a - b));
  };
  return { disk, backend, databases, write, runs, rewritten, checkAfterRestart };
}

test.each([1e9, 400_000])(
  "frees dense garbage without rewriting the SSTables with sparse garbage (%i bytes free)",
  async (freeBytes) => {
    const { backend, databases, write, rewritten, checkAfterRestart } = await setUp();
    vi.spyOn(databases, "freeBytes").mockResolvedValue(freeBytes);
    const { totalBytes } = backend.size();
    for (const round of [1, 2, 3]) {
      const recent = range(3000 * round, 3000 * round + 400);
      await write(recent, round);
      backend.deferReclaim();
      await write([...range(round, 2304, 64), ...recent]);
      backend.reclaim();
      await expect
        .poll(() => backend.size().totalBytes, { interval: 2 })
        .toBeLessThan(1.02 * totalBytes);
    }
    expect(rewritten()).toBe(0);
    expect(backend.size().inUseBytes).toBeLessThan(0.97 * totalBytes);
    await backend.defragment();
    expect(backend.size().totalBytes).toBeLessThan(0.97 * totalBytes);
    await checkAfterRestart();
  },
);

test.each([
  ["deleted", undefined],
  ["rewritten", 1],
])("frees rows that are %s all over a disk that has only its headroom left", async (_, byte) => {
  const { disk, backend, databases, write, runs, checkAfterRestart } = await setUp();
  const { totalBytes } = backend.size();
  disk.capacityBytes = 1e9;
  // The manifest is large in relation to these tiny files, and two changes may be writing one.
  const manifestBytes = 3 * 200 * filesOf(runs()).size;
  disk.capacityBytes += backend.headroomBytes(0) + manifestBytes - disk.availableBytes(1e9);
  vi.spyOn(databases, "freeBytes").mockImplementation(
    async () => disk.availableBytes(1e9) - manifestBytes,
  );
  expect(backend.headroomBytes(0)).toBeLessThan(totalBytes / 4);
  backend.deferReclaim();
  for (const from of range(0, 2400, 48)) await write(range(from, from + 48, 2), byte);
  backend.reclaim();
  await expect
    .poll(() => backend.size().totalBytes, { interval: 2 })
    .toBeLessThan((byte ? 1.15 : 0.65) * totalBytes);
  await checkAfterRestart();
});

test.each([
  ["a few rows", 0.8, 1.3],
  ["all rows evenly", 0, 1.7],
])("bounds the peak size and the copying under steady updates of %s", async (_, hot, maxRatio) => {
  const { backend, write, checkAfterRestart } = await setUp();
  const { totalBytes } = backend.size();
  const random = new Random(1);
  const rowOfKey = range(0, 2400);
  let [nextRow, peakBytes, copiedBytes] = [2400, 0, 0];
  const { run } = Merge.prototype;
  const spy = vi.spyOn(Merge.prototype, "run").mockImplementation(async function (
    this: Merge,
    input,
  ) {
    const output = await run.call(this, input);
    peakBytes = Math.max(peakBytes, backend.fileBytes());
    for (const { file, bytes } of output.flat())
      if (!filesOf(input.runs).has(file)) copiedBytes += bytes;
    return output;
  });
  onTestFinished(() => spy.mockRestore());
  // Each round replaces a tenth of the rows, so the rounds write twice the initial size.
  for (let round = 0; round < 20; round++) {
    const replaced = range(0, 240).map(() => {
      const at = random.below(random.chance(hot) ? 24 : 2400);
      return rowOfKey.splice(at, 1, nextRow++)[0] as number;
    });
    await write(range(nextRow - 240, nextRow), 1);
    backend.deferReclaim();
    await write(replaced);
    backend.reclaim();
    for (let calm = 0; calm < 20; calm = backend.compactionState === "idle" ? calm + 1 : 0)
      await new Promise(setImmediate);
  }
  expect(peakBytes).toBeLessThan(maxRatio * totalBytes);
  expect(copiedBytes).toBeLessThan(4 * 2 * totalBytes);
  // The errors in the estimates of garbage have not added up.
  expect(backend.size().inUseBytes / totalBytes).toBeCloseTo(1, 1);
  await checkAfterRestart();
});

test("garbage stands in for a part of the headroom", async () => {
  const { backend, write } = await setUp();
  const before = backend.headroomBytes(0);
  await write(range(0, 2400, 60));
  expect(backend.headroomBytes(0)).toBeLessThan(before);
});

test("a tier that includes scattered deletes keeps the SSTables that they shadow", async () => {
  const { write, runs, rewritten, checkAfterRestart } = await setUp();
  await write(range(0, 2400, 48));
  for (let row = 2400; sumOf(runs().slice(-1), "rows") === 2400; row += 96) {
    expect(row).toBeLessThan(100_000);
    await write(range(row, row + 96), 1);
  }
  expect(rewritten()).toBe(0);
  await checkAfterRestart();
});

test.each([1, 2, 3])(
  "keeps the newest rows when only some SSTables are spared (seed %i)",
  async (seed) => {
    const { backend, write, checkAfterRestart } = await setUp();
    let state = seed;
    const below = (limit: number) => {
      state = (state * 48_271) % 2_147_483_647;
      return state % limit;
    };
    for (let round = 1; round < 60; round++) {
      const [from, step] = [below(3000), below(2) ? 1 : 37];
      await write(range(from, from + step * (1 + below(80)), step), below(2) ? round : undefined);
      if (round % 5 === 0) backend.reclaim();
    }
    await checkAfterRestart();
  },
);

test("commits continue while two long compactions are running", async () => {
  const { write, checkAfterRestart } = await setUp();
  const { run } = Merge.prototype;
  const held: (() => void)[] = [];
  const spy = vi.spyOn(Merge.prototype, "run").mockImplementation(async function (
    this: Merge,
    input,
  ) {
    if (!input.runs[0]?.isFresh && held.length < 2)
      await new Promise<void>((resume) => held.push(resume));
    return run.call(this, input);
  });
  onTestFinished(() => spy.mockRestore());
  for (const row of range(2400, 3600, 3)) await write(range(row, row + 3), 1);
  expect(held).toHaveLength(2);
  for (const resume of held) resume();
  await checkAfterRestart();
});

test("a defragmentation frees deleted rows although another L0 compaction becomes due", async () => {
  const { backend, write } = await setUp({ smallBytes: 20_000 });
  const { totalBytes } = backend.size();
  await write(range(0, 150));
  // These commits arrive while the defragmentation's own L0 compaction is running.
  const { versions } = backend;
  const change = versions.change.bind(versions);
  vi.spyOn(versions, "change").mockImplementationOnce(async (...parts) => {
    for (const row of [3000, 3001, 3002]) await write([row], 1);
    return change(...parts);
  });
  await backend.defragment();
  expect(backend.size().totalBytes).toBeLessThan(0.96 * totalBytes);
});

test("the size of the files includes a compaction's output and what only a snapshot reads", async () => {
  const { backend, databases, write } = await setUp();
  const before = backend.fileBytes();
  await write(range(0, 2400, 40));
  const snapshot = backend.snapshot();
  const sizes: number[] = [];
  vi.spyOn(databases, "freeBytes").mockImplementation(async () => {
    sizes.push(backend.fileBytes());
    return 1e9;
  });
  await backend.defragment();
  expect(Math.max(...sizes)).toBeGreaterThan(1.9 * before);
  expect(backend.fileBytes()).toBeGreaterThan(1.9 * before);
  snapshot.close();
  await expect.poll(() => backend.fileBytes()).toBe(backend.size().totalBytes);
});
