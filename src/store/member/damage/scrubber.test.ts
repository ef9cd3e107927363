// Tests what a pass finds, what it must not mistake for damage, and when passes run.

import { expect, test, vi } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { Status } from "../../../base/status.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { MemoryDisk, systemError } from "../../../io/testing/memory-disk.ts";
import { WriteBatch } from "../../storage/backend.ts";
import { DatabaseDamagedError } from "../../storage/errors.ts";
import { LsmDatabaseFiles } from "../../storage/lsm/lsm-database-files.ts";
import { WalCorruptError } from "../../wal/errors.ts";
import { type Block, DamageWorld } from "../testing/damage-world.ts";
import { RepairStatus } from "./repair-status.ts";
import { Scrubber } from "./scrubber.ts";

/** A member with two table files and several needed WAL segments. */
async function populated(autoRepair = true) {
  const world = new DamageWorld(1, { walSegmentBytes: 2048, autoRepair });
  await world.open();
  for (let i = 0; i < 11; i++) {
    await world.put(`k${i}`, "v".repeat(600));
    if (i < 2) await world.flush();
  }
  const names = (await world.disk.list("/data/member/wal")).filter((name) => name.endsWith(".wal"));
  const [completed, last] = names.slice(-2).map((name) => `/data/member/wal/${name}`);
  const table = (world.blocks()[0] as Block).path;
  return {
    world,
    paths: { table, completed, last } as Record<"table" | "completed" | "last", string>,
  };
}

function failOpening(world: DamageWorld, path: string, code: string): void {
  world.disk.fault = (step, one) =>
    step === "open" && one === path ? systemError(code, one) : undefined;
}

const harms: Record<string, (world: DamageWorld, path: string) => unknown> = {
  flipped: (world, path) => world.flip({ path, start: 300, end: 300 }),
  zeroed: (world, path) => world.overwrite(path, 0, Buffer.alloc(512)),
  shortened: (world, path) => world.truncate(path, 16),
  emptied: (world, path) => world.truncate(path, 0),
  missing: (world, path) => failOpening(world, path, "ENOENT"),
  unreadable: (world, path) => failOpening(world, path, "EIO"),
};

test.each(Object.entries(harms))(
  "finds a table file or WAL segment that is %s",
  async (_, harm) => {
    for (const file of ["table", "completed", "last"] as const) {
      const { world, paths } = await populated(false);
      expect((await world.replica.scrub()).findings).toEqual([]);
      await harm(world, paths[file]);
      expect((await world.replica.scrub()).findings).toEqual([
        expect.stringContaining(paths[file]),
      ]);
      expect(world.failures).toEqual([
        expect.any(file === "table" ? DatabaseDamagedError : WalCorruptError),
      ]);
    }
  },
);

test("finds a flipped bit in the length or the contents of every block", async () => {
  const { world } = await populated();
  for (const block of world.blocks().flatMap((one) => [one, { ...one, end: one.start }])) {
    await world.flip(block);
    expect((await world.replica.scrub()).findings).toEqual([
      expect.stringContaining(`at byte ${block.start}:`),
    ]);
    await world.flip(block);
  }
});

test.each(Object.entries(harms))("rewrites a manifest that is %s", async (_, harm) => {
  const { world } = await populated();
  await harm(world, "/data/member/db");
  expect((await world.replica.scrub()).findings).toEqual([expect.stringContaining("rewritten")]);
  world.disk.fault = () => undefined;
  await world.reopen();
  expect(world.all()).toHaveLength(11);
});

test("takes neither a lack of descriptors nor a full disk for damage", async () => {
  const { world, paths } = await populated(false);
  for (const path of [...Object.values(paths), "/data/member/db"]) {
    failOpening(world, path, "EMFILE");
    await expect(world.replica.scrub()).rejects.toMatchObject({ code: Status.UNAVAILABLE });
  }
  expect(world.repairStatus.scrub.completedAtMs).toBeUndefined();
  world.disk.fault = (step, path) => (step === "write" ? systemError("ENOSPC", path) : undefined);
  expect([(await world.replica.scrub()).findings, world.failures]).toEqual([[], []]);
});

test("finds nothing while files change before each read, on a disk that refuses direct reads", async () => {
  const { world } = await populated(false);
  const open = world.disk.open.bind(world.disk);
  const vanished = new Set<string>();
  world.disk.open = async (path, mode) => {
    if (mode !== "read-uncached") return open(path, mode);
    if (!path.endsWith("db")) {
      for (const key of ["a", "b"]) await world.put(key, "v".repeat(2100));
      await world.pass(200);
      await world.replica.defragment();
    }
    if (!(await world.disk.exists(path))) vanished.add(path.endsWith(".wal") ? "log" : "table");
    throw systemError("EINVAL", path);
  };
  expect([(await world.replica.scrub()).findings, world.failures]).toEqual([[], []]);
  expect([...vanished]).toEqual(["table", "log"]);
});

/** Returns a way to start scrubbers on a database with `rows` rows of 1.5 MB. */
async function withRows(rows: number) {
  const [disk, clock] = [new MemoryDisk(1), new ManualClock()];
  const databases = new LsmDatabaseFiles({ targetFileBytes: 6e6 }, { disk, clock });
  const store = { backend: await databases.open("/d/member/db"), consistentIndex: 1 };
  const [batch, value] = [new WriteBatch(), Buffer.alloc(1.5e6)];
  for (let row = 0; row < rows; row++) batch.put("history", Buffer.of(row), value);
  await store.backend.commit(batch);
  const start = async (scrubIntervalMs = 24 * 3_600_000) => {
    const repairStatus = new RepairStatus();
    const dependencies = {
      disk,
      clock,
      store,
      repairStatus,
      logger: silentLogger,
      log: { extentsFrom: () => [] },
      onFailed() {},
    };
    const scrubber = new Scrubber({ dataDir: "/d", scrubIntervalMs }, dependencies);
    await scrubber.start();
    return { scrubber, status: repairStatus.scrub };
  };
  return { disk, clock, store, databases, start };
}

test("gets through its files although it is restarted in every pause", async () => {
  const { clock, start } = await withRows(14);
  const setTimer = vi.spyOn(clock, "setTimer");
  const states: unknown[] = [];
  for (let life = 0; life < 4; life++) {
    const { scrubber, status } = await start();
    await clock.pass(6000);
    states.push([Math.round(status.totalBytes / 1e6), status.completedAtMs !== undefined]);
    await scrubber.stop();
  }
  expect(states).toEqual([
    [21, false],
    [12, false],
    [0, true],
    [0, true],
  ]);
  expect(clock.timers).toBe(0);
  for (const call of setTimer.mock.calls) expect(call.at(2)).toEqual({ unref: true });
});

test("lets requests interrupt a slow pass and share a complete one", async () => {
  const { clock, start } = await withRows(7);
  const { scrubber } = await start();
  await clock.pass(6000);
  const [first, second] = await Promise.all([scrubber.scrub(), scrubber.scrub()]);
  expect(first.bytes).toBeGreaterThan(10.5e6);
  expect(second).toBe(first);
  expect(clock.timers).toBe(1);
});

test("begins again if a snapshot replaces the database during a pass", async () => {
  const { clock, store, databases, start } = await withRows(7);
  await start();
  await clock.pass(6000);
  const [old, batch] = [store.backend, new WriteBatch()];
  store.backend = await databases.open("/d/member/db.next");
  batch.put("meta", Buffer.of(1), Buffer.of(1));
  await store.backend.commit(batch);
  await databases.rename("/d/member/db.next", "/d/member/db");
  await old.close();
  const path = [...store.backend.tableFiles().keys()][0] as string;
  await store.backend.versions.files.get("1-0").handle.truncate(3);
  const onDamage = vi.fn();
  store.backend.onDamage = onDamage;
  await clock.pass(8000);
  expect(onDamage.mock.calls).toMatchObject([[{ file: path }]]);
});

test("scrubs a small database within an hour, ignores a damaged record, and can be turned off", async () => {
  const { disk, clock, start } = await withRows(1);
  const { scrubber, status } = await start();
  await clock.pass(6000);
  const firstMs = status.completedAtMs as number;
  await clock.pass(600_000);
  expect(status.completedAtMs).toBe(firstMs);
  await clock.pass(3_000_000);
  expect(status.completedAtMs).toBeGreaterThan(firstMs);
  await scrubber.stop();
  disk.bytesOf("/d/member/scrub").write("9", 18);
  expect([(await start(0)).status.completedAtMs, clock.timers]).toEqual([undefined, 0]);
});
