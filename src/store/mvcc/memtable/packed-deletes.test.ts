// A store that packs its deletes is compared with one that keeps them as objects, on enough keys for many blocks and
// chunks. The property tests compare both kinds with the model on a few keys.

import { expect, test, vi } from "vitest";
import { runSteps } from "../../../base/async/steps.ts";
import { latin1Bytes } from "../../../base/bytes.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import { SortOrder } from "../range/range.ts";
import { Store } from "../store.ts";
import type { EventChunk } from "../watch/watch-event.ts";
import type { WriteTxn } from "../write-txn.ts";

const keys = Array.from({ length: 3000 }, (_, i) => `/objects/${String(i).padStart(6, "0")}`);
const everything = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) };

function write(store: Store, change: (txn: WriteTxn) => unknown): void {
  const txn = store.begin();
  change(txn);
  txn.end();
}

function put(txn: WriteTxn, some: readonly string[]): void {
  for (const key of some) txn.put(latin1Bytes(key), latin1Bytes(`value of ${key}`), 0n, false);
}

async function filled(packAfterBytes: number): Promise<Store> {
  const store = Store.open({ packAfterBytes }, { backend: new MemoryBackend() });
  write(store, (txn) => put(txn, keys.slice(0, 2500)));
  await store.flush(1);
  write(store, (txn) => put(txn, keys.slice(2400)));
  return store;
}

function eventsInPieces(store: Store, revision: number): string[][] {
  const pieces: string[][] = [];
  for (let sub = 0; pieces.length === 0 || sub > 0; ) {
    const { events, nextSub = 0 } = store.eventsSince(revision, 4096, sub) as EventChunk;
    const own = events.filter(({ main }) => main === revision);
    pieces.push(
      own.map(({ type, kv, prevKv }) => [type, hex([kv]), prevKv && hex([prevKv])].join()),
    );
    sub = own.length === events.length ? nextSub : 0;
  }
  return pieces;
}

function hex(parts: readonly Uint8Array[]): string {
  return Buffer.concat(parts).toString("hex");
}

function observe(store: Store): unknown[] {
  const seen: unknown[] = [store.keyCount, store.hashKv(0)];
  for (
    let revision = Math.max(3, store.compactRevision);
    revision <= store.currentRevision;
    revision++
  ) {
    for (const sortOrder of [SortOrder.ascend, SortOrder.descend]) {
      const result = store.range({ ...everything, revision, sortOrder });
      seen.push("error" in result ? result : hex(result.kvs));
    }
    seen.push(eventsInPieces(store, revision).flat().join());
  }
  return seen;
}

test("packed deletes give the same reads, events and hashes before and after a flush and a compaction", async () => {
  const observations = [];
  for (const packAfterBytes of [10_000, Number.POSITIVE_INFINITY]) {
    const store = await filled(packAfterBytes);
    // Interleaved keys, as two leases have them, need separate layers.
    for (const rest of [0, 1]) {
      write(store, (txn) => runSteps(txn.deleteKeysInSteps(keys.filter((_, i) => i % 3 === rest))));
    }
    write(store, (txn) => {
      put(txn, keys.slice(1000, 1500));
      runSteps(
        txn.deleteInSteps(latin1Bytes(keys[200] as string), latin1Bytes(keys[2900] as string)),
      );
      put(txn, keys.slice(1400, 1410));
    });
    const unflushed = observe(store);
    await store.flush(2);
    expect(observe(store)).toEqual(unflushed);
    store.compact(store.currentRevision - 1);
    await store.flush(3);
    while (store.compactionStep()) await new Promise((resolve) => setImmediate(resolve));
    observations.push([unflushed, observe(store), store.compactedVersions]);
  }
  expect(observations[0]).toEqual(observations[1]);
});

test("a large delete takes a few bytes per key, and its events are read from history in chunks", async () => {
  const store = await filled(10_000);
  await store.flush(2);
  const calls: string[] = [];
  store.onEvents = () => calls.push("events");
  store.onLargeRevision = () => calls.push(`large ${store.currentRevision}`);
  write(store, (txn) => runSteps(txn.deleteInSteps(everything.key, everything.rangeEnd)));
  expect(calls).toEqual(["large 4"]);
  expect(store.memtableBytes).toBeLessThan(keys.length * 20);
  const pieces = eventsInPieces(store, 4);
  expect(pieces.flat()).toHaveLength(keys.length);
  expect(Math.max(...pieces.map(({ length }) => length))).toBeLessThan(100);
});

test("a hash during the compaction of a large delete keeps no Set of the dead versions", async () => {
  const store = await filled(10_000);
  write(store, (txn) =>
    runSteps(txn.deleteInSteps(latin1Bytes(keys[1] as string), everything.rangeEnd)),
  );
  store.compact(store.currentRevision);
  await store.flush(2);
  const add = vi.spyOn(Set.prototype, "add");
  const during = store.hashKv(0);
  const additions = add.mock.calls.length;
  add.mockRestore();
  expect(additions).toBeLessThan(100);
  while (store.compactionStep()) await new Promise((resolve) => setImmediate(resolve));
  expect(store.hashKv(0)).toEqual(during);
});
