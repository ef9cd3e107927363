// Tests when a database counts as cold and what prefetching loads, on a disk with a modelled page
// cache and a manual clock.

import { expect, onTestFinished, test } from "vitest";
import { silentLogger } from "../../../../base/log/logger.ts";
import { DiskMonitor } from "../../../../io/disk/disk-monitor.ts";
import { ManualClock } from "../../../../io/testing/manual-clock.ts";
import { MemoryDisk } from "../../../../io/testing/memory-disk.ts";
import { WriteBatch } from "../../backend.ts";
import { PageCacheModel } from "../../testing/page-cache-model.ts";
import { LsmDatabaseFiles } from "../lsm-database-files.ts";
import { ColdReads } from "./cold-reads.ts";

const pageBytes = 4096;
const pages = 4096;

async function setUp({ missMs = 0.4, hasCounters = true } = {}) {
  const [clock, cache] = [new ManualClock(), new PageCacheModel()];
  const disk = new MemoryDisk(1);
  await disk.makeFolder("/d");
  const handle = await cache.wrap(disk).open("/d/file", "create-exclusive");
  onTestFinished(() => handle.close());
  const file = { id: 1, handle, isClosed: false };
  const diskReads = { thread: 0, areLoadsCounted: true };
  cache.onBlockingRead = () => {
    diskReads.thread++;
    clock.advance(missMs);
  };
  const counters = {
    ofThread: () => diskReads.thread,
    ofProcess: () => diskReads.thread + (diskReads.areLoadsCounted ? cache.loads : 0),
  };
  const cold = new ColdReads({ isAlwaysCold: false }, { clock, ...(hasCounters && { counters }) });
  const buffer = Buffer.alloc(pageBytes);
  const read = (page: number): void => {
    cold.admit(file, page * pageBytes, pageBytes, 0);
    cold.readNow(file, buffer, pageBytes, page * pageBytes);
  };
  const prefetch = (page: number, isUrgent = false) => cold.prefetch(() => read(page), isUrgent);
  const becomeCold = (): void => {
    for (let page = pages; !cold.isCold; page += 64) read(page);
  };
  return { clock, cache, cold, file, diskReads, read, prefetch, becomeCold };
}

test.each([true, false])(
  "a database that stays cold blocks for under 1% of the time (counters: %s)",
  async (hasCounters) => {
    const { clock, cache, cold, read } = await setUp({ missMs: 8, hasCounters });
    for (let page = 0; clock.now() < 60_000; page++) {
      if (cold.isCold) clock.advance(10);
      else read(page);
    }
    expect(cache.blockingReads * 8).toBeLessThan(600);
    clock.advance(2000);
    expect(cold.isCold).toBe(false);
  },
);

test.each([
  [0.2, 2, false],
  [0.2, 0.1, true],
  [8, 100, true],
])(
  "with misses of %d ms that are %d ms apart, writes prefetch: %s",
  async (missMs, gapMs, expected) => {
    const { clock, cold, read } = await setUp({ missMs });
    for (let page = 0; page < 500; page++) {
      read(page);
      clock.advance(gapMs);
    }
    expect([cold.isCold, cold.isBlockingCostly]).toEqual([true, expected]);
  },
);

test("isolated misses and preempted reads do not make the database cold", async () => {
  const { cache, clock, cold, read } = await setUp({ missMs: 8 });
  for (let round = 0; round < 20; round++) {
    read(round);
    for (let i = 0; i < 200; i++) read(0);
    expect(cold.isCold).toBe(false);
  }
  cache.onBlockingRead = () => clock.advance(8);
  for (let round = 20; round < 40; round++) {
    read(round);
    for (let i = 0; i < 10; i++) read(0);
    expect(cold.isCold).toBe(false);
  }
});

test("the database is warm again once loads no longer reach the disk", async () => {
  const { cold, diskReads, prefetch, becomeCold } = await setUp();
  becomeCold();
  for (let page = 0; page < 200; page++) await prefetch(page * 64);
  expect(cold.isCold).toBe(true);
  diskReads.areLoadsCounted = false;
  for (let page = 200; page < 400; page++) await prefetch(page * 64);
  expect(cold.isCold).toBe(false);
});

test("dense reads load whole windows, and no prefetched read blocks", async () => {
  const { cache, read, prefetch } = await setUp();
  for (let i = 0; i < pages; i++) {
    const page = (i * 1237) % pages;
    await prefetch(page);
    read(page);
  }
  expect([cache.blockingReads, cache.loads]).toEqual([0, pages / 8]);
});

test("loaded pages are loaded again after the kernel has evicted one of them", async () => {
  const { cache, prefetch } = await setUp();
  for (const round of [0, 1]) {
    cache.drop();
    for (let page = 0; page < 100; page++) await prefetch(page * 64);
    expect(cache.blockingReads).toBe(round);
  }
});

test("a file that is newer than all files with misses needs no loads until it has a miss", async () => {
  const { cold, file, becomeCold } = await setUp();
  becomeCold();
  const [older, newer] = [
    { ...file, id: 2 },
    { ...file, id: 3 },
  ];
  const prefetch = (one: typeof file) => cold.prefetch(() => cold.admit(one, 0, 1, 0), false);
  expect([older, newer].map(prefetch)).toEqual([undefined, undefined]);
  cold.readNow(newer, Buffer.alloc(1), 1, 0);
  const loads = [older, newer].map(prefetch);
  expect(loads).not.toContain(undefined);
  await Promise.all(loads);
});

test("a slow disk gets two loads at a time, and urgent loads go first", async () => {
  const { cache, prefetch, becomeCold } = await setUp({ missMs: 8 });
  becomeCold();
  const order: number[] = [];
  const load = (page: number) => prefetch(page * 64, page === 9)?.then(() => order.push(page));
  await Promise.all([0, 0, 1, 2, 3, 4, 9].map(load));
  expect(order).toEqual([0, 0, 1, 9, 2, 3, 4]);
  expect([cache.loads, cache.mostConcurrentLoads]).toEqual([6, 2]);
});

test("a fast disk gets more loads at a time", async () => {
  const { cache, prefetch, becomeCold } = await setUp({ missMs: 0.1 });
  becomeCold();
  await Promise.all(Array.from({ length: 40 }, (_, page) => prefetch(page * 64)));
  expect(cache.mostConcurrentLoads).toBe(16);
});

test("closing a file waits for its running loads and skips the queued ones", async () => {
  const { cache, cold, file, prefetch } = await setUp();
  const loads = [0, 64, 128, 192].map((page) => prefetch(page));
  file.isClosed = true;
  await cold.whenUnused(file);
  await Promise.all(loads);
  expect(cache.loads).toBe(2);
});

test("a prefetch that outlasts its database does not report damage", async () => {
  const disk = new MemoryDisk(1);
  await disk.makeFolder("/d");
  const files = new LsmDatabaseFiles(
    { isAlwaysCold: true },
    { disk: new PageCacheModel().wrap(disk) },
  );
  const backend = await files.open("/d/db", { isDurable: true });
  const keys = ["a", "b", "c", "d"].map((key) => Buffer.from(key));
  for (const key of keys) {
    const batch = new WriteBatch();
    batch.put("current", key, key);
    await backend.commit(batch);
  }
  const damage: Error[] = [];
  backend.onDamage = (error) => damage.push(error);
  // The loads for the files that are closed first wait behind the others.
  const loads = keys
    .toReversed()
    .map((key) => backend.prefetch?.(() => backend.view("current", key), false));
  await Promise.all([backend.close(), ...loads]);
  expect(loads).not.toContain(undefined);
  expect(damage).toEqual([]);
});

test("an error in a dry run is left for the real read", async () => {
  const { cold, read } = await setUp();
  const failing = () => {
    read(0);
    throw new Error("damaged");
  };
  await expect(cold.prefetch(failing, false)).resolves.toBeUndefined();
  expect(failing).toThrow("damaged");
});

test("a database is cold, and background work waits, while its disk is stalled", async () => {
  const [clock, disk] = [new ManualClock(), new MemoryDisk(1)];
  await disk.makeFolder("/d");
  const diskMonitor = new DiskMonitor({ slowMs: 1000 }, { clock, logger: silentLogger });
  const backend = await new LsmDatabaseFiles({}, { disk, clock, diskMonitor }).open("/d/db");
  onTestFinished(() => backend.close());
  expect([backend.isCold, backend.whenResponsive()]).toEqual([false, undefined]);
  let respond = (): void => {};
  void diskMonitor.track("a write", "/d/wal", new Promise<void>((resolve) => (respond = resolve)));
  await clock.pass(1500);
  let hasResumed = false;
  void backend.whenResponsive()?.then(() => (hasResumed = true));
  await clock.pass(5000);
  expect([backend.isCold, hasResumed]).toEqual([true, false]);
  respond();
  await clock.pass(500);
  expect(hasResumed).toBe(true);
  await clock.pass(11_000);
  expect(backend.isCold).toBe(false);
});
