import { createHash } from "node:crypto";
import fc from "fast-check";
import { expect, test } from "vitest";
import { MemoryDisk } from "../../../io/testing/memory-disk.ts";
import { LsmDatabaseFiles } from "../../storage/lsm/lsm-database-files.ts";
import { ChunkWriter } from "../import-export/chunk-writer.ts";
import { Memtable } from "../memtable/memtable.ts";
import { Store } from "../store.ts";
import { maxChunkBytes } from "./history-chunk.ts";
import { packChunk, unpackChunk } from "./packed-chunk.ts";

const target = Buffer.alloc(maxChunkBytes);
const step = fc.record({
  key: fc.constantFrom("", "a", "/pods/a", "/pods/b", "/p".repeat(100)),
  value: fc.option(fc.uint8Array({ maxLength: 200, size: "max" })),
  lease: fc.constantFrom(0n, 0n, 5n, -1n),
  mainStep: fc.constantFrom(0, 0, 1, 300, 2 ** 40),
  subStep: fc.constantFrom(1, 1, 1, 70_000),
});

test("a packed chunk unpacks to the same bytes, whole or one change at a time", () => {
  let packedChunks = 0;
  fc.assert(
    fc.property(fc.array(step, { maxLength: 80, size: "max" }), (steps) => {
      const memtable = new Memtable({ load: () => undefined });
      let [main, sub] = [2, -1];
      for (const { key, value, lease, mainStep, subStep } of steps) {
        main += mainStep;
        sub = (mainStep === 0 ? sub : -1) + subStep;
        const newest = memtable.newest.get(key);
        const live = newest?.isTombstone ? undefined : newest;
        if (value) memtable.put(key, value, 0, value.length, main, sub, lease, live);
        else if (live) memtable.delete(key, main, sub, live);
      }
      for (const chunk of memtable.chunks()) {
        const plain = chunk.slab.subarray(chunk.start, chunk.end);
        const stored = packChunk(plain, chunk.main);
        expect(unpackChunk(stored, chunk.main, target).equals(plain)).toBe(true);
        if (stored === plain) continue;
        packedChunks++;
        for (const change of memtable.changes.filter((one) => one.chunk.start === chunk.start)) {
          const alone = change.slab.subarray(change.headStart, change.end);
          expect(unpackChunk(stored, chunk.main, target, [change]).equals(alone)).toBe(true);
        }
      }
    }),
  );
  expect(packedChunks).toBeGreaterThan(50);
});

test("changes keep their exact revisions when old and new keys are more than 2^52 apart", () => {
  const memtable = new Memtable({ load: () => undefined });
  const value = Buffer.from("v");
  let old = { main: 2, sub: 0, chunkMain: 2, chunkSub: 0, create: 2, version: 1, lease: 0n };
  for (let main = 2 ** 52 + 100; main < 2 ** 52 + 120; main += 2) {
    memtable.put("old", value, 0, 1, main, 0, 0n, old);
    memtable.put(`new ${main}`, value, 0, 1, main + 1, 0, 0n, undefined);
    old = { ...old, main, chunkMain: main, version: old.version + 1 };
  }
  for (const chunk of memtable.chunks()) {
    const plain = chunk.slab.subarray(chunk.start, chunk.end);
    expect(unpackChunk(packChunk(plain, chunk.main), chunk.main, target).equals(plain)).toBe(true);
  }
});

test("an imported KeyValue with its fields in another order keeps its bytes", () => {
  const keyLast = Buffer.from("1002180220012a01760a016b", "hex");
  const writer = new ChunkWriter();
  for (let sub = 0; sub < 10; sub++)
    writer.add(keyLast, 0, keyLast.length, 2, sub, false, undefined);
  writer.close();
  const found = writer.take().map(({ value }) => unpackChunk(value, 2, target).includes(keyLast));
  expect(found).toEqual([true]);
});

test("12-byte random keys with 100-byte random values take less than 1.3 times their size on disk", async () => {
  const backend = await new LsmDatabaseFiles({}, { disk: new MemoryDisk(1) }).open("/m/db");
  const store = Store.open({}, { backend });
  for (let at = 0; at < 10_000; at++) {
    const bytes = createHash("shake128", { outputLength: 112 }).update(`${at}`).digest();
    const txn = store.begin();
    txn.put(bytes.subarray(0, 12), bytes.subarray(12), 0n, false);
    txn.end();
  }
  await store.flush(1);
  expect(store.size().totalBytes / (10_000 * 112)).toBeLessThan(1.3);
  await store.close();
});
