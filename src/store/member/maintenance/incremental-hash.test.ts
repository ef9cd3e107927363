// Tests that an incremental hash equals the hash computed in one step, regardless of what happens
// between the steps.

import fc from "fast-check";
import { expect, test, vi } from "vitest";
import { scaled } from "../../../../test/support/length.ts";
import { settle } from "../../../io/testing/manual-clock.ts";
import { Store } from "../../mvcc/store.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import { stallBackend } from "../../storage/testing/stall-backend.ts";
import { hashKvIncrementally } from "./incremental-hash.ts";

async function filled(keys: number): Promise<{ store: Store; index: { at: number } }> {
  const store = Store.open({}, { backend: new MemoryBackend() });
  const index = { at: 0 };
  for (let i = 0; i < keys; i++) put(store, `key-${i % 700}`, `value-${i}`);
  await store.flush(++index.at);
  return { store, index };
}

function put(store: Store, key: string, value: string): void {
  const txn = store.begin();
  txn.put(Buffer.from(key), Buffer.from(value), 0n, false);
  txn.end();
}

test("writes, flushes and compactions between the steps do not change the hash", async () => {
  await fc.assert(
    fc.asyncProperty(
      fc.array(fc.constantFrom("put", "many", "flush", "compact", "step"), { maxLength: 40 }),
      fc.integer({ min: 2000, max: 4000 }),
      async (actions, revision) => {
        const { store, index } = await filled(4000);
        const before = store.hashKv(revision);
        const walking = hashKvIncrementally(store, revision);
        let isCompacted = false;
        for (const action of actions) {
          if (action === "put") put(store, "key-1", "new");
          else if (action === "many") for (let i = 0; i < 50; i++) put(store, `key-${i}`, "new");
          else if (action === "flush") await store.flush(++index.at);
          else if (action === "step") store.compactionStep();
          else isCompacted = store.compact(revision + 1).error === undefined || isCompacted;
          await new Promise((resolve) => setImmediate(resolve));
        }
        const result = await walking;
        const isRefused = "error" in result && result.error === "compacted";
        if (isCompacted && isRefused) return;
        expect(result).toEqual(before);
      },
    ),
    { numRuns: scaled(25) },
  );
});

test("concurrent callers get the same hash, and a signal aborts the wait", async () => {
  const { store } = await filled(5000);
  const [a, b] = await Promise.all([
    hashKvIncrementally(store, 4500),
    hashKvIncrementally(store, 4500),
  ]);
  expect(a).toEqual(b);
  expect(a).toEqual(store.hashKv(4500));
  const abort = new AbortController();
  const given = hashKvIncrementally(store, 4501, abort.signal);
  abort.abort(new Error("gone"));
  await expect(given).rejects.toThrow("gone");
});

test("finishes in steps while compactions keep arriving", async () => {
  const { store, index } = await filled(5000);
  const hashes = [];
  let isDone = false;
  const walking = hashKvIncrementally(store, 0).finally(() => {
    isDone = true;
  });
  for (let revision = 100; !isDone; revision += 10) {
    store.compact(revision);
    hashes.push(store.hashKv(0));
    void store.flush(++index.at);
    store.compactionStep();
    await new Promise((resolve) => setImmediate(resolve));
  }
  expect(hashes).toContainEqual(await walking);
  expect(hashes.length).toBeGreaterThan(8);
});

test("reads nothing while the disk is stalled", async () => {
  const { store } = await filled(4000);
  const expected = store.hashKv(0);
  const hashing = hashKvIncrementally(store, 0);
  const scan = vi.spyOn(store.backend, "scan");
  const resume = stallBackend(store.backend);
  await settle();
  expect(scan).not.toHaveBeenCalled();
  resume();
  expect(await hashing).toEqual(expected);
  expect(scan).toHaveBeenCalled();
});
