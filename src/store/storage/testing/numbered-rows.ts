// LSM databases that last for one test, and numbered rows whose contents can be checked.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { onTestFinished, vi } from "vitest";
import { MemoryDisk } from "../../../io/testing/memory-disk.ts";
import { type Backend, WriteBatch } from "../backend.ts";
import { LsmDatabaseFiles } from "../lsm/lsm-database-files.ts";
import type { Tuning } from "../lsm/tuning.ts";

export const key = (number: number) => Buffer.from(String(number).padStart(8, "0"));

/** Puts rows with values of size `bytes`, or deletes them if `bytes` is undefined. */
export function write(
  backend: Backend,
  from: number,
  to: number,
  bytes?: number,
  table: "history" | "meta" = "history",
) {
  const batch = new WriteBatch();
  for (let at = from; at < to; at++) {
    if (bytes === undefined) batch.delete(table, key(at));
    else batch.put(table, key(at), Buffer.alloc(bytes, at));
  }
  return backend.commit(batch);
}

/** Counts the intact rows with both a scan and point lookups, which together read every block. */
export function countRows(backend: Backend): number {
  let count = 0;
  backend.scan("history", {}, (name, value) => {
    if (value[0] === Number(name) % 256 && backend.get("history", name)?.equals(value)) count++;
    return true;
  });
  return count;
}

export async function inMemory(tuning: Partial<Tuning> = {}) {
  const disk = new MemoryDisk(1);
  const databases = new LsmDatabaseFiles(tuning, { disk });
  const backend = await databases.open("/m/db");
  onTestFinished(() => backend.close());
  return { disk, databases, backend };
}

export async function onDisk() {
  const folder = await mkdtemp(join(tmpdir(), "lsm-"));
  const backend = await new LsmDatabaseFiles().open(join(folder, "db"));
  onTestFinished(async () => {
    vi.restoreAllMocks();
    await backend.close();
    await rm(folder, { recursive: true });
  });
  return backend;
}
