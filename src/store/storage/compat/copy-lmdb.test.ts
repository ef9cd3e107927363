// Tests the conversion of a format 1 (LMDB) database, recorded from the release that wrote that
// format.

import { createHash } from "node:crypto";
import { readFileSync } from "node:fs";
import { brotliDecompressSync } from "node:zlib";
import { expect, test } from "vitest";
import { byLength, scaled } from "../../../../test/support/length.ts";
import { Random } from "../../../base/random.ts";
import { makeDurableFolder } from "../../../io/disk/durable-folder.ts";
import { MemoryDisk, systemError } from "../../../io/testing/memory-disk.ts";
import { type Backend, tableNames, WriteBatch } from "../backend.ts";
import { DatabaseDamagedError } from "../errors.ts";
import { LsmDatabaseFiles } from "../lsm/lsm-database-files.ts";

const packed = new URL("../../../../test/released/1/data/users/member/db.br", import.meta.url);
const released = brotliDecompressSync(readFileSync(packed));
/** Hash of all its tables, keys and values, as read by lmdb 3.5.6. */
const releasedHash = "2e1b6c5194b7d4b1411dd80dea62a55673b8647538aef3c94a320e9c0842755e";

async function diskWith(bytes: Buffer, seed = 1) {
  const disk = new MemoryDisk(seed);
  disk.reordersNames = true;
  await makeDurableFolder(disk, "/m");
  disk.replace("/m/db", Buffer.from(bytes));
  return disk;
}

const open = (disk: MemoryDisk) => new LsmDatabaseFiles({}, { disk }).open("/m/db");

function hashOf(backend: Backend): string {
  const hash = createHash("sha256");
  for (const table of tableNames) {
    backend.scan(table, {}, (key, value) => void hash.update(table).update(key).update(value));
  }
  return hash.digest("hex");
}

async function expectUntouched(disk: MemoryDisk, bytes: Buffer) {
  expect(await disk.list("/m")).toEqual(["db"]);
  expect(disk.bytesOf("/m/db").equals(bytes)).toBe(true);
}

test("converts every row, and leaves the directory unchanged if nothing is committed", async () => {
  const disk = await diskWith(released);
  const backend = await open(disk);
  expect(hashOf(backend)).toBe(releasedHash);
  await backend.close();
  await expectUntouched(disk, released);
});

test("loses nothing if the power fails at any step of the conversion", async () => {
  const stride = byLength({ short: 3, full: 3, long: 1 });
  let steps = 0;
  for (let isDone = false; !isDone; steps += stride) {
    const disk = await diskWith(released, steps);
    let left = steps;
    disk.fault = (_, path) => (left-- > 0 ? undefined : systemError("EIO", path));
    const taking = open(disk).then((backend) => backend.commit(new WriteBatch()));
    isDone = (await taking.catch(() => "failed")) === undefined;
    disk.crash();
    disk.fault = () => undefined;
    if (isDone) expect(disk.bytesOf("/m/db").toString("latin1")).toMatch(/^Portal database 2/);
    expect(hashOf(await open(disk)), `step ${steps}`).toBe(releasedHash);
  }
  expect(steps).toBeGreaterThan(20);
});

test("fails and leaves the file unchanged if the disk has no space for the copy", async () => {
  const disk = await diskWith(released);
  disk.capacityBytes = released.length + 1000;
  await expect(open(disk)).rejects.toThrow("no space left on the disk");
  await expectUntouched(disk, released);
});

test("rejects a corrupt file with an error that names it", async () => {
  for (const [bytes, reason] of [
    [Buffer.from(released).fill(0xa5, 0, 8192), "does not start with a Portal database header"],
    [Buffer.from(released).fill(0, 4096, 8192), "a meta page is invalid"],
    [Buffer.from(released).fill(0, 8192), "wrong number or kind"],
    [released.subarray(0, 100), "truncated"],
    [released.subarray(0, 8192), "truncated"],
  ] as const) {
    const disk = await diskWith(bytes);
    await expect(open(disk)).rejects.toThrow(new RegExp(`/m/db is damaged at byte .*${reason}`));
    await expectUntouched(disk, bytes);
  }
});

test("reports arbitrary corruption of page headers as DatabaseDamagedError", async () => {
  const random = new Random(1);
  for (let round = 0; round < scaled(40); round++) {
    const bytes = Buffer.from(released);
    for (let page = 8192; page < bytes.length; page += 4096)
      bytes[page + random.below(48)] = random.below(256);
    await expect(open(await diskWith(bytes))).rejects.toBeInstanceOf(DatabaseDamagedError);
  }
});
