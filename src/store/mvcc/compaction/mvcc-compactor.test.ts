import { setImmediate as nextTurn } from "node:timers/promises";
import { expect, test } from "vitest";
import { isShort } from "../../../../test/support/length.ts";
import type { Backend, TableName, WriteBatch } from "../../storage/backend.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import type { KeyValueHash } from "../hash/history-hash.ts";
import { Store } from "../store.ts";
import { foldedKeyBytes } from "../tables/folded-keys.ts";

const all = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) };

class RecordingBackend extends MemoryBackend {
  readonly batches: WriteBatch[] = [];

  override commit(batch: WriteBatch, onVisible?: () => void) {
    this.batches.push(batch);
    return super.commit(batch, onVisible);
  }
}

function write(store: Store, key: string, value?: string) {
  const txn = store.begin();
  if (value === undefined) txn.deleteKey(key);
  else txn.put(Buffer.from(key), Buffer.from(value), 0n, false);
  txn.end();
}

const flush = (store: Store) => store.flush(store.consistentIndex + 1);

async function drain(store: Store) {
  while (store.compactionStep()) await nextTurn();
}

function rowsOf(backend: Backend, table: TableName) {
  const rows: string[] = [];
  backend.scan(
    table,
    {},
    (key, value) => rows.push(Buffer.concat([key, value]).toString("hex")) > 0,
  );
  return rows;
}

test.skipIf(isShort)(
  "rewrites each chunk only once when keys were overwritten in a different order than they were created",
  async () => {
    const backend = new RecordingBackend();
    const store = Store.open({}, { backend });
    const keys = 20_000;
    for (const stride of [1, 7919]) {
      for (let at = 0; at < keys; at++) write(store, `${(at * stride) % keys}`, "v".repeat(100));
      await flush(store);
    }
    store.compact(store.currentRevision);
    await flush(store);
    const chunks = rowsOf(backend, "history").length;
    backend.batches.length = 0;
    await drain(store);
    const operations = backend.batches.flatMap((batch) => batch.operations);
    expect(operations.filter(({ table }) => table === "history").length).toBeLessThan(chunks / 2);
    expect(store.compactedVersions).toBe(keys);
    expect(rowsOf(backend, "versions")).toEqual([]);
  },
);

test("serves correct reads and reaches the same final state after a crash following any commit", async () => {
  const backend = new RecordingBackend();
  // These small limits force several mark-and-sweep rounds and many commits.
  const store = Store.open({ stepKeys: 1, compactionBatchLimit: 2 }, { backend });
  const keyOf = (number: number) =>
    `${number % 50 === 0 ? "2".repeat(foldedKeyBytes) : ""}${number}`;
  for (let at = 1; at <= 9000; at++) {
    write(store, keyOf((at * 7919) % 401), at % 5 === 0 ? undefined : `${at}`);
    if (at % 1300 === 0) await flush(store);
  }
  const revision = store.currentRevision - 600;
  const read = (one: Store) =>
    JSON.stringify([0, 300, 600].map((later) => one.range({ ...all, revision: revision + later })));
  const expected = read(store);
  store.compact(500);
  store.compact(revision);
  await flush(store);
  const first = backend.batches.length;
  await drain(store);
  expect(backend.batches.length - first).toBeGreaterThan(8);
  for (let commits = first; commits <= backend.batches.length; commits++) {
    const copy = new MemoryBackend();
    for (const batch of backend.batches.slice(0, commits)) await copy.commit(batch);
    const again = Store.open({}, { backend: copy });
    expect(read(again)).toBe(expected);
    await drain(again);
    expect(again.hash()).toBe(store.hash());
    expect(rowsOf(copy, "versions")).toEqual(rowsOf(backend, "versions"));
  }
});

test("does not serve a compacted version from the reader's cached chunk", async () => {
  const store = Store.open({}, { backend: new MemoryBackend() });
  write(store, "a", "old");
  write(store, "a", "new");
  await flush(store);
  const previous = () => {
    const result = store.eventsSince(3, 1000);
    return "error" in result ? result : result.events[0]?.prevKv;
  };
  for (let reads = 0; reads < 3; reads++) expect(previous()).toBeDefined();
  store.compact(3);
  await flush(store);
  await drain(store);
  expect(previous()).toBeUndefined();
});

test("hashes the history as it was before the compaction, even if versions are removed during hashing", async () => {
  const store = Store.open({ stepKeys: 1 }, { backend: new MemoryBackend() });
  for (let at = 0; at < 10_000; at++) write(store, `${at % 401}`, `${at}`);
  const before = store.hashKv(0);
  store.compact(store.currentRevision);
  await flush(store);
  await drain(store);
  expect(store.compactionHashes).toEqual([before]);
});

test("handles dozens of kilobyte values per step, so that paced steps keep up with their writers", async () => {
  const store = Store.open({}, { backend: new MemoryBackend() });
  for (let at = 0; at < 4000; at++) write(store, `${at % 2000}`, "v".repeat(3000));
  await flush(store);
  store.compact(store.currentRevision);
  await flush(store);
  let steps = 0;
  for (; store.compactionStep(); steps++) await nextTurn();
  expect(steps).toBeLessThan(400);
});

async function compact(store: Store, revision = store.currentRevision) {
  store.compact(revision);
  await flush(store);
  await drain(store);
}

test("a compaction that leaves no key also records the hash of a member that has not compacted", async () => {
  const store = Store.open({}, { backend: new MemoryBackend() });
  write(store, "lock", "mine");
  await compact(store);
  write(store, "lock");
  const before = store.hashKv(3) as KeyValueHash;
  await compact(store);
  expect(store.hashKv(3)).toMatchObject({ compactRevision: 2, uncompactedHash: before.hash });
  // etcd's two hashes differ too.
  expect(store.hashKv(3)).not.toMatchObject({ hash: before.hash });
});

test("a compaction at revision 0 does not become the cached hash of the current revision", async () => {
  const store = Store.open({}, { backend: new MemoryBackend() });
  await compact(store, 0);
  write(store, "key", "value");
  expect(store.hashKv(0)).toMatchObject({ revision: 2 });
});
