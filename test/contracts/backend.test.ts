// The contract that the MVCC store and the lessor expect of a `Backend`. The suite runs on the LSM
// tree and on the in-memory backend.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import fc from "fast-check";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { MemoryDisk } from "../../src/io/testing/memory-disk.ts";
import { type Backend, maxBackendKeyBytes, WriteBatch } from "../../src/store/storage/backend.ts";
import { LsmDatabaseFiles } from "../../src/store/storage/lsm/lsm-database-files.ts";
import { MemoryBackend } from "../../src/store/storage/memory-backend.ts";
import { tinyTuning } from "../../src/store/storage/testing/tiny-tuning.ts";
import { scaled } from "../support/length.ts";

const bytes = (text: string) => Buffer.from(text, "latin1");

function put(...pairs: [string, string][]): WriteBatch {
  const batch = new WriteBatch();
  for (const [key, value] of pairs) batch.put("current", bytes(key), bytes(value));
  return batch;
}

function rows(backend: Pick<Backend, "scan">, range = {}): string[] {
  const found: string[] = [];
  backend.scan("current", range, (key, value) => {
    found.push(`${key.toString("latin1")}=${value.toString("latin1")}`);
    return undefined;
  });
  return found;
}

describe.each(["files", "tiny files", "memory"])("backend contract: %s", (kind) => {
  let folder: string;
  let backend: Backend;
  let disk: MemoryDisk;
  const open = async (): Promise<Backend> => {
    if (kind === "memory") return new MemoryBackend();
    const databases =
      kind === "files" ? new LsmDatabaseFiles() : new LsmDatabaseFiles(tinyTuning, { disk });
    return databases.open(join(folder, "db", "data"));
  };

  beforeEach(async () => {
    folder = await mkdtemp(join(tmpdir(), "backend-"));
    disk = new MemoryDisk(1);
    backend = await open();
  });
  afterEach(async () => {
    await backend.close();
    await rm(folder, { recursive: true, force: true });
  });

  it("commits appended parts atomically and in order, and produces them against the previous state", async () => {
    await backend.commit(put(["a", "old"]));
    const parts = function* (fails: boolean) {
      for (let i = 100; i < 400; i++) yield put([`k${i}`, rows(backend).join()]);
      yield put(["b", "appended"], ["k100", "later"]);
      if (fails) throw new Error("the last part failed");
    };
    const [failing, batch] = [put(["b", "own"]), put(["b", "own"])];
    failing.append(() => parts(true));
    await expect(backend.commit(failing)).rejects.toThrow();
    expect(rows(backend)).toEqual(["a=old"]);
    batch.append(() => parts(false));
    await backend.commit(batch);
    expect(rows(backend)).toHaveLength(302);
    expect(rows(backend, { limit: 4 })).toEqual([
      "a=old",
      "b=appended",
      "k100=later",
      "k101=a=old",
    ]);
  });

  it("returns the correct rows before, during and after a defragmentation", async () => {
    const model = new Map<string, string>();
    const commits: Promise<void>[] = [];
    const write = (round: number) => {
      const batch = new WriteBatch();
      for (let i = 0; i < 200; i++) {
        const key = `k${(round * 37 + i * 11) % 900}`;
        if ((round + i) % 3 === 0) {
          batch.delete("current", bytes(key));
          model.delete(key);
        } else {
          const value = `${round}-${i}`.padEnd(400, "x");
          batch.put("current", bytes(key), bytes(value));
          model.set(key, value);
        }
      }
      return backend.commit(batch);
    };
    for (let round = 0; round < 20; round++) await write(round);
    const before = rows(backend);
    const held = backend.snapshot();
    let isDone = false;
    const defragmented = Promise.all([backend.defragment(), backend.defragment()]).then(() => {
      isDone = true;
    });
    for (let round = 20; !isDone || round < 40; round++) {
      commits.push(write(round));
      await new Promise((resolve) => setImmediate(resolve));
      if (round % 5 === 0) await commits[commits.length - 1];
    }
    await defragmented;
    await Promise.all(commits);
    const sorted = [...model].sort(([a], [b]) => (a < b ? -1 : 1));
    const expected = sorted.map(([key, value]) => `${key}=${value}`);
    expect(rows(backend)).toEqual(expected);
    expect(rows(held)).toEqual(before);
    held.close();
    await backend.defragment();
    await backend.commit(put(["z", "after"]));
    expect(rows(backend)).toEqual([...expected, "z=after"]);
    if (kind === "memory") return;
    await backend.close();
    backend = await open();
    expect(rows(backend)).toEqual([...expected, "z=after"]);
  });

  it("reads nothing from an empty database", () => {
    expect(backend.get("current", bytes("a"))).toBeUndefined();
    expect(backend.view("current", bytes("a"))).toBeUndefined();
    expect(backend.get("current", bytes(""))).toBeUndefined();
    expect(rows(backend)).toEqual([]);
  });

  it("makes a batch visible atomically, exactly when onVisible is called", async () => {
    let seen = "";
    const done = backend.commit(put(["a", "1"], ["b", "2"]), () => {
      seen = rows(backend).join();
    });
    expect(rows(backend)).toEqual([]);
    await new Promise((resolve) => setTimeout(resolve, 0));
    if (seen === "") expect(rows(backend)).toEqual([]);
    await done;
    expect(seen).toBe("a=1,b=2");
    expect(rows(backend)).toEqual(["a=1", "b=2"]);
  });

  it("does not expose a commit before onVisible, even if the main thread is busy", async () => {
    let visible = false;
    const done = backend.commit(put(["a", "1"]), () => {
      visible = true;
    });
    // Block this thread. Any background progress on the commit must stay invisible to reads.
    const until = Date.now() + 30;
    while (Date.now() < until);
    expect(visible).toBe(false);
    expect(backend.get("current", bytes("a"))).toBeUndefined();
    await done;
    expect(backend.get("current", bytes("a"))).toEqual(bytes("1"));
  });

  it("commits batches in the order of the calls", async () => {
    const order: number[] = [];
    await Promise.all(
      Array.from({ length: 20 }, (_, i) =>
        backend.commit(put(["key", String(i)]), () => {
          order.push(i);
          // A later batch may already be visible if both were in the same group commit. An earlier
          // value must never be visible.
          const value = Number(backend.get("current", bytes("key"))?.toString("latin1"));
          expect(value).toBeGreaterThanOrEqual(i);
        }),
      ),
    );
    expect(order).toEqual(Array.from({ length: 20 }, (_, i) => i));
    expect(backend.get("current", bytes("key"))).toEqual(bytes("19"));
  });

  it("applies puts and deletes of one batch in order", async () => {
    const batch = put(["a", "1"], ["b", "1"]);
    batch.put("current", bytes("a"), bytes("2"));
    batch.delete("current", bytes("b"));
    batch.delete("current", bytes("never there"));
    batch.put("meta", bytes("a"), bytes("other table"));
    await backend.commit(batch);
    expect(rows(backend)).toEqual(["a=2"]);
    expect(backend.get("meta", bytes("a"))).toEqual(bytes("other table"));
  });

  it("returns copies from get", async () => {
    await backend.commit(put(["a", "1"]));
    const copy = backend.get("current", bytes("a")) as Buffer;
    await backend.commit(put(["a", "2"], ["b", "3"]));
    backend.get("current", bytes("b"));
    expect(copy).toEqual(bytes("1"));
    copy[0] = 0;
    expect(backend.get("current", bytes("a"))).toEqual(bytes("2"));
  });

  it("stores empty values, large values and keys of the maximum length", async () => {
    const longest = Buffer.alloc(maxBackendKeyBytes, 0xff);
    const large = Buffer.alloc(2_000_000, 7);
    const batch = new WriteBatch();
    batch.put("current", bytes("empty"), Buffer.alloc(0));
    batch.put("current", bytes("large"), large);
    batch.put("current", longest, bytes("x"));
    batch.put("current", Buffer.from([0]), bytes("zero"));
    await backend.commit(batch);
    expect(backend.get("current", bytes("empty"))).toEqual(Buffer.alloc(0));
    expect(backend.get("current", bytes("large"))?.equals(large)).toBe(true);
    const view = backend.view("current", bytes("large")) as Buffer;
    expect(view.subarray(0, view.length).equals(large)).toBe(true);
    expect(backend.view("current", longest)).toHaveLength(1);
    expect(backend.get("current", Buffer.from([0]))).toEqual(bytes("zero"));
    const sizes: number[] = [];
    backend.scan("current", {}, (_, value) => {
      sizes.push(value.length);
      return undefined;
    });
    expect(sizes).toEqual([4, 0, 2_000_000, 1]);
  });

  it("keeps a snapshot unchanged by later commits", async () => {
    await backend.commit(put(["a", "1"], ["b", "1"]));
    const snapshot = backend.snapshot();
    const batch = put(["a", "2"], ["c", "2"]);
    batch.delete("current", bytes("b"));
    await backend.commit(batch);
    await backend.commit(put(["d", "3"]));
    expect(rows(snapshot)).toEqual(["a=1", "b=1"]);
    expect(snapshot.get("current", bytes("b"))).toEqual(bytes("1"));
    expect(rows(backend)).toEqual(["a=2", "c=2", "d=3"]);
    snapshot.close();
  });

  it("reports a larger size after a commit", async () => {
    const before = backend.size();
    await backend.commit(put(["a", "x".repeat(1_000_000)]));
    const after = backend.size();
    expect(after.totalBytes).toBeGreaterThan(before.totalBytes + 900_000);
    expect(after.inUseBytes).toBeGreaterThan(900_000);
    expect(after.inUseBytes).toBeLessThanOrEqual(after.totalBytes);
  });

  it("scans any range in both directions with the same result as a sorted list", async () => {
    const key = fc.string({
      unit: fc.constantFrom("\0", "a", "b", "\xff"),
      minLength: 1,
      maxLength: 4,
    });
    await fc.assert(
      fc.asyncProperty(
        fc.uniqueArray(key, { maxLength: 20 }),
        fc.option(key, { nil: undefined }),
        fc.option(key, { nil: undefined }),
        fc.boolean(),
        fc.option(fc.integer({ min: 1, max: 5 }), { nil: undefined }),
        async (keys, start, end, reverse, limit) => {
          const clear = new WriteBatch();
          backend.scanKeys("current", {}, (k) => {
            clear.delete("current", Buffer.from(k));
            return undefined;
          });
          for (const k of keys) clear.put("current", bytes(k), bytes("v"));
          await backend.commit(clear);
          let expected = keys
            .toSorted()
            .filter((k) => (start === undefined || k >= start) && (end === undefined || k < end));
          if (reverse) expected.reverse();
          expected = expected.slice(0, limit);
          const range = {
            ...(start !== undefined && { start: bytes(start) }),
            ...(end !== undefined && { end: bytes(end) }),
            ...(limit !== undefined && { limit }),
            reverse,
          };
          const found: string[] = [];
          backend.scanKeys("current", range, (k) => {
            found.push(k.toString("latin1"));
            return undefined;
          });
          expect(found).toEqual(expected);
          expect(rows(backend, range)).toEqual(expected.map((k) => `${k}=v`));
        },
      ),
      { numRuns: scaled(60), seed: 1 },
    );
  });

  it("stops a scan when the visitor returns false, and allows reads from the visitor", async () => {
    await backend.commit(put(["a", "1"], ["b", "2"], ["c", "3"]));
    const found: string[] = [];
    backend.scan("current", {}, (key) => {
      found.push(`${key}${backend.get("current", bytes("c"))}`);
      return found.length < 2;
    });
    expect(found).toEqual(["a3", "b3"]);
  });

  it.runIf(kind !== "memory")("keeps committed batches when reopened", async () => {
    await backend.commit(put(["a", "1"]));
    void backend.commit(put(["b", "2"]));
    await backend.close();
    backend = await open();
    expect(rows(backend)).toEqual(["a=1", "b=2"]);
  });
});
