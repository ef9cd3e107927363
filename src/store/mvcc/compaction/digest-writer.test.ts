// Tests that hashes from stored digests equal hashes of all values, and that they read little.

import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, test, vi } from "vitest";
import { scaled } from "../../../../test/support/length.ts";
import { encodeUint64 } from "../../../base/bytes.ts";
import { WriteBatch } from "../../storage/backend.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import type { HashWalk } from "../hash/hash-walk.ts";
import { Store } from "../store.ts";
import { maxPageChunks, readSummaries } from "../tables/chunk-digests.ts";
import { metaKeys } from "../tables/meta-table.ts";

/** Writes the keys in one transaction. A size of 0 deletes a key. */
function write(store: Store, keys: number[], size: (key: number) => number = () => 3000) {
  const txn = store.begin();
  for (const key of new Set(keys)) {
    const value = Buffer.alloc(size(key), `${store.currentRevision}`);
    if (value.length === 0) txn.deleteKey(`${key}`);
    else txn.put(Buffer.from(`${key}`), value, 0n, false);
  }
  txn.end();
}

const every = (stride: number, count: number) =>
  Array.from({ length: count }, (_, at) => at * stride);
const flush = (store: Store) => store.flush(store.consistentIndex + 1);

async function compact(store: Store, revision = store.currentRevision) {
  store.compact(revision);
  await flush(store);
  while (store.compactionStep()) await nextTurn();
}

async function compactAndCheck(store: Store, revision = store.currentRevision) {
  const expected = store.hashKv(revision, "values");
  expect(store.hashKv(revision, "digests")).toEqual(expected);
  await compact(store, revision);
  expect(store.compactionHashes.at(-1)).toEqual(expected);
  expect(store.hashKv(0, "digests")).toEqual(store.hashKv(0, "values"));
}

async function filled(keys: number, backend = new MemoryBackend()) {
  const store = Store.open({ compactionBatchLimit: 1 }, { backend });
  for (const key of every(1, keys)) write(store, [key]);
  await compactAndCheck(store);
  return store;
}

test.each(every(1, scaled(6)))("hashes equal those of all values, with seed %i", async (seed) => {
  let state = seed + 1;
  const below = (limit: number) => {
    state = (state * 48_271) % 2_147_483_647;
    return state % limit;
  };
  const store = Store.open(
    { stepKeys: 1, compactionBatchLimit: 1 },
    { backend: new MemoryBackend() },
  );
  const size = () => [0, 10, 10, 400, 3000][below(5)] as number;
  for (const writes of [300, 3, 1, 900, 20, 200, 5, 40]) {
    for (let at = 0; at < writes; at++) {
      write(store, [-1, ...every(1, below(14)).map(() => below(1500))], (key) =>
        key < 0 ? 1 : size(),
      );
      if (below(100) === 0) await flush(store);
    }
    await compactAndCheck(store, store.currentRevision - below(Math.min(writes, 30)));
  }
});

test("reads only the changed chunks for a compaction and a hash, also after a restart", async () => {
  const { backend } = await filled(3000);
  const store = Store.open({}, { backend });
  write(store, every(300, 10));
  await flush(store);
  let chunks = 0;
  const scan = backend.scan.bind(backend);
  vi.spyOn(backend, "scan").mockImplementation((table, range, visit) =>
    scan(table, range, (key, value) => {
      if (table === "history") chunks++;
      return visit(key, value);
    }),
  );
  const view = vi.spyOn(backend, "view");
  await compact(store);
  expect(view.mock.calls.filter(([table]) => table === "history")).toEqual([]);
  write(store, every(29, 100));
  store.hashKv(0, "digests");
  expect(chunks).toBeLessThan(60);
  store.hashKv(0);
  expect(chunks).toBeGreaterThan(3000);
});

test("merges the pages that deletes and small compactions leave", async () => {
  const store = await filled(10 * maxPageChunks);
  write(
    store,
    every(1, 10 * maxPageChunks).filter((key) => key % 50 > 0),
    () => 0,
  );
  for (let key = 0; key < 5; key++) {
    write(store, [key]);
    await compactAndCheck(store);
  }
  expect([...readSummaries(store.backend)].flat()).toHaveLength(1);
});

test("computes correct hashes after a crash following any commit of a compaction", async () => {
  const backend = new MemoryBackend();
  const commit = vi.spyOn(backend, "commit");
  const store = await filled(600, backend);
  const first = commit.mock.calls.length;
  write(store, every(2, 300));
  await compact(store);
  expect(commit.mock.calls.length - first).toBeGreaterThan(4);
  for (let commits = first; commits <= commit.mock.calls.length; commits++) {
    const copy = new MemoryBackend();
    for (const [batch] of commit.mock.calls.slice(0, commits)) await copy.commit(batch);
    const again = Store.open({}, { backend: copy });
    write(again, every(7, 20));
    await compactAndCheck(again);
  }
});

test("rebuilds the digests after a compaction by a release that ignores them", async () => {
  const store = await filled(600);
  const commit = store.backend.commit.bind(store.backend);
  const release = vi.spyOn(store.backend, "commit").mockImplementation((batch, onVisible) => {
    const known = new WriteBatch();
    for (const { table, key, value } of batch.operations) {
      if (table === "meta" && key.toString().startsWith("digest")) continue;
      if (value) known.put(table, key, value);
      else known.delete(table, key);
    }
    return commit(known, onVisible);
  });
  write(store, every(3, 200));
  await compact(store);
  release.mockRestore();
  for (let row = 0; row < 600; row++)
    store.setMeta(`digestSummary/\0\0${row}`, Buffer.alloc(16, 255));
  write(store, [1]);
  await compactAndCheck(store);
});

test("keeps a tombstone that imported data has below its compaction, and omits it from hashes", async () => {
  const backend = new MemoryBackend();
  const imported = Store.open({}, { backend });
  for (const [key, size] of [
    [1, 3000],
    [1, 0],
    [2, 3000],
    [3, 3000],
  ] as const)
    write(imported, [key], () => size);
  imported.stage("meta", metaKeys.finishedCompaction, encodeUint64(4));
  await flush(imported);
  const store = Store.open({}, { backend });
  await compact(store);
  expect(store.compactedVersions).toBe(0);
  expect(store.hashKv(0, "digests")).toEqual(store.hashKv(0, "values"));
});

test("computes a correct hash if a compaction finishes between its steps", async () => {
  const store = Store.open({}, { backend: new MemoryBackend() });
  for (const keys of [every(1, 40), every(2, 20), [99]]) write(store, keys, () => 1500);
  store.compact(store.currentRevision);
  const [expected, walk] = [store.hashKv(0), store.hashWalk(0, "digests") as HashWalk];
  walk.step();
  await compact(store);
  while (walk.step());
  expect(walk.result).toEqual(expected);
});
