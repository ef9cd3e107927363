// Tests how the LSM tree reclaims space when its disk reports little free space.

import { expect, onTestFinished, test, vi } from "vitest";
import { recordingLogger } from "../../../base/testing/recording-logger.ts";
import { MemoryDisk } from "../../../io/testing/memory-disk.ts";
import { type Backend, type TableName, WriteBatch } from "../backend.ts";
import { tinyTuning } from "../testing/tiny-tuning.ts";
import { LsmDatabaseFiles } from "./lsm-database-files.ts";
import type { Tuning } from "./tuning.ts";

const key = (number: number) => Buffer.from(String(number).padStart(8, "0"));

/** Puts rows with values of size `bytes`, or deletes them if `bytes` is undefined. */
function write(
  backend: Backend,
  from: number,
  to: number,
  bytes?: number,
  table: TableName = "history",
) {
  const batch = new WriteBatch();
  for (let at = from; at < to; at++) {
    if (bytes === undefined) batch.delete(table, key(at));
    else batch.put(table, key(at), Buffer.alloc(bytes, at));
  }
  return backend.commit(batch);
}

async function inMemory(tuning: Partial<Tuning>) {
  const { logger, lines } = recordingLogger();
  const databases = new LsmDatabaseFiles(tuning, { disk: new MemoryDisk(1), logger });
  const backend = await databases.open("/m/db");
  onTestFinished(() => backend.close());
  return { databases, backend, lines };
}

test("leaves evenly spread garbage in place, unless the disk is nearly full", async () => {
  const { backend, databases } = await inMemory({ smallBytes: 1024, targetFileBytes: 50_000 });
  await write(backend, 0, 2000, 1000);
  await backend.defragment();
  const deletes = new WriteBatch();
  for (let at = 0; at < 2000; at += 5) deletes.delete("history", key(at));
  await backend.commit(deletes);
  const garbageShare = async () => {
    backend.reclaim();
    // Further commits give the compactions the time to start.
    for (let at = 0; at < 50; at++) await write(backend, at, at + 1, 1, "meta");
    await expect.poll(() => backend.compactionState).toBe("idle");
    return 1 - backend.size().inUseBytes / backend.size().totalBytes;
  };
  expect(await garbageShare()).toBeGreaterThan(0.09);
  vi.spyOn(databases, "freeBytes").mockResolvedValue(3_000_000);
  expect(await garbageShare()).toBeLessThanOrEqual(0.08);
});

test("a defragmentation that falls back to steps logs no warning", async () => {
  const { backend, databases, lines } = await inMemory(tinyTuning);
  await write(backend, 0, 200, 1000);
  await write(backend, 0, 4);
  await backend.defragment();
  await write(backend, 4, 8);
  vi.spyOn(databases, "freeBytes").mockResolvedValue(1.5 * backend.headroomBytes(0));
  await backend.defragment();
  expect(backend.size().inUseBytes).toBeGreaterThan(0.995 * backend.size().totalBytes);
  expect(lines("LSM compaction failed and will be retried")).toEqual([]);
});
