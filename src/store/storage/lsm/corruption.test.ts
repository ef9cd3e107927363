// Tests that the LSM tree detects corrupt files and archives, and reads past damage where it can.

import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { expect, test, vi } from "vitest";
import { isShort } from "../../../../test/support/length.ts";
import { Status } from "../../../base/status.ts";
import { countRows, inMemory, onDisk, write } from "../testing/numbered-rows.ts";
import { tinyTuning } from "../testing/tiny-tuning.ts";
import type { SortedRun, SSTable } from "./format/version.ts";

test("reports the file and offset of corruption found by the thread, and writes nothing afterwards", async () => {
  const backend = await onDisk();
  backend.onDamage = vi.fn();
  await write(backend, 0, 1000, 2048);
  await write(backend, 500, 501);
  const file = join(backend.versions.folder, "1-0");
  await writeFile(file, (await readFile(file)).fill(1, 100, 101));
  await expect(backend.defragment()).rejects.toThrow(`${file} is damaged at byte 0`);
  await expect(write(backend, 0, 1, 1)).rejects.toMatchObject({ code: Status.DATA_LOSS });
  expect(backend.onDamage).toHaveBeenCalled();
});

test("detects a flipped bit in any byte and reports the file and offset", async () => {
  const { disk, databases, backend } = await inMemory(tinyTuning);
  await write(backend, 0, 40, 10);
  await backend.close();
  const readAll = async () => {
    const opened = await databases.open("/m/db");
    const reported: Error[] = [];
    opened.onDamage = (error) => reported.push(error);
    // Damage in an index or a filter is reported too, but costs no rows.
    await expect(Promise.resolve(countRows(opened))).resolves.toBe(40);
    if (reported[0]) throw reported[0];
    return 40;
  };
  for (const file of ["/m/db", "/m/tables/1/1-0"]) {
    const bytes = disk.bytesOf(file);
    for (const [at, byte] of bytes.entries()) {
      if (isShort && at % 7 !== 0) continue;
      bytes[at] = byte ^ (1 << (at % 8));
      const error = await readAll().catch((thrown) => thrown);
      expect([error.code, error.file], `byte ${at}`).toEqual([Status.DATA_LOSS, file]);
      bytes[at] = byte;
      if (file === "/m/db") continue;
      // The reported offset is that of the block containing this byte.
      expect(Math.floor((at - error.offsetBytes) / bytes.readUInt32BE(error.offsetBytes))).toBe(0);
    }
  }
  expect(await readAll()).toBe(40);
  disk.replace("/m/tables/1/1-0", Buffer.alloc(9));
  await expect(readAll()).rejects.toThrow("1-0 is damaged at byte 9");
  await disk.remove("/m/tables/1/1-0");
  await expect(readAll()).rejects.toThrow("the file is missing");
});

test("reads all rows past a damaged index block of any level", async () => {
  const { disk, databases, backend } = await inMemory({ ...tinyTuning, blockBytes: 64 });
  await write(backend, 0, 40, 80);
  expect(backend.versions.current.history[0]?.segments[0]?.height).toBeGreaterThan(2);
  await backend.close();
  const bytes = disk.bytesOf("/m/tables/1/1-0");
  for (let at = 0; at < bytes.length; at += bytes.readUInt32BE(at)) {
    const length = bytes.readUInt32BE(at);
    if (length > 80) continue;
    bytes.writeUInt32BE(0, at);
    expect(countRows(await databases.open("/m/db"))).toBe(40);
    bytes.writeUInt32BE(length, at);
  }
});

test.each([false, true])(
  "a scan between two damaged SSTables of a run reads neither (reverse: %s)",
  async (reverse) => {
    const { disk, databases, backend } = await inMemory(tinyTuning);
    await write(backend, 0, 90, 10);
    const { segments } = backend.versions.current.history[0] as SortedRun;
    const [before, after] = segments as [SSTable, SSTable];
    await backend.close();
    for (const { file } of segments) disk.bytesOf(`/m/tables/1/${file}`).fill(0);
    const opened = await databases.open("/m/db");
    const visit = vi.fn();
    const scanFrom = (start: Uint8Array) =>
      opened.scan("history", { start, end: after.firstKey, reverse }, visit);
    scanFrom(Buffer.of(...before.lastKey, 0));
    expect(visit).not.toHaveBeenCalled();
    expect(() => scanFrom(before.lastKey)).toThrow("is damaged");
  },
);

test("an archive restores the same database, and a corrupt one is rejected without leaving files", async () => {
  const { disk, databases, backend } = await inMemory(tinyTuning);
  for (let at = 0; at < 200; at += 20) await write(backend, at, at + 20, 10);
  await write(backend, 200, 201, 3_000_000);
  const snapshot = backend.snapshot();
  await write(backend, 0, 201);
  await backend.defragment();
  expect(await snapshot.writeArchive?.("/archive")).toBe(disk.bytesOf("/archive").length);
  snapshot.close();
  const sound = disk.bytesOf("/archive");
  const flipped = Buffer.from(sound).fill(0, 1_000_000, 1_000_001);
  for (const bytes of [flipped, sound.subarray(0, -512), sound.subarray(0, 17)]) {
    disk.replace("/bad", bytes);
    const copy = await databases.open("/other/db");
    await expect(copy.readArchive("/bad")).rejects.toThrow("/bad is damaged at byte");
    await copy.close();
    expect(await disk.list("/other/tables")).toEqual([]);
  }
  const copy = await databases.open("/other/db");
  await copy.readArchive("/archive");
  for (let at = 201; at < 230; at++) await write(copy, at, at + 1, 10);
  await copy.close();
  expect(countRows(await databases.open("/other/db"))).toBe(230);
});
