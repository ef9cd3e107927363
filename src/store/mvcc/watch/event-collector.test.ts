// Tests watchers that catch up from a real store, with previous values and through very large
// revisions.

import { expect, onTestFinished, test, vi } from "vitest";
import { runSteps, type Steps } from "../../../base/async/steps.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import { Store } from "../store.ts";
import { RecordingSink, runHub } from "../testing/watch-fakes.ts";
import { EventRun } from "./event-run.ts";
import { WatchHub } from "./watch-hub.ts";

const open = () => Store.open({}, { backend: new MemoryBackend() });

function write(store: Store, keys: readonly string[], value?: string): void {
  const txn = store.begin();
  for (const key of keys) {
    if (value === undefined) txn.deleteKey(key);
    else txn.put(Buffer.from(key), Buffer.from(value), 0n, false);
  }
  txn.end();
}

/**
 * Catches up a watcher of all keys from `key` onward. Returns the event count of each response, the
 * compact revision if it was cancelled, and the number of steps.
 */
function catchUp(store: Store, key: string, startRevision: number, prevKv: boolean) {
  const hub = new WatchHub(store);
  const seen = { responses: [] as number[], compactRevision: 0, steps: 0 };
  hub.watch(
    { key: Buffer.from(key), rangeEnd: Buffer.alloc(0), startRevision, prevKv },
    {
      deliver: (_, from, to) => seen.responses.push(to - from) > 0,
      deliverPart: () => expect.unreachable(),
      maxMeasuredBytes: 0,
      compacted: (revision) => {
        seen.compactRevision = revision;
        return true;
      },
      caughtUp: () => {},
    },
  );
  while (hub.catchUp()) seen.steps++;
  return seen;
}

test.each(["new", undefined])(
  "serves a watcher from the compacted revision, whose previous values are gone (%s)",
  async (value) => {
    const store = open();
    write(store, ["a"], "old");
    write(store, ["a", "b"], value);
    write(store, ["a"], "later");
    store.compact(3);
    await store.flush(1);
    while (store.compactionStep()) await new Promise((resolve) => setImmediate(resolve));
    expect(catchUp(store, "a", 3, true)).toMatchObject({
      responses: [value ? 3 : 2],
      compactRevision: 0,
    });
    expect(catchUp(store, "a", 4, true)).toMatchObject({ responses: [1], compactRevision: 0 });
    expect(catchUp(store, "a", 3, false).compactRevision).toBe(0);
    expect(catchUp(store, "b", 3, true).compactRevision).toBe(0);
  },
);

test("splits small events with large previous values across responses", () => {
  const store = open();
  write(store, ["a", "b", "c"], "v".repeat(300_000));
  for (const key of ["a", "b", "c"]) write(store, [key]);
  expect(catchUp(store, "a", 3, true).responses).toEqual([1, 1, 1]);
});

test("a large revision is read in steps and delivered whole", () => {
  const store = open();
  write(
    store,
    Array.from({ length: 20_000 }, (_, i) => `k${i}`),
    "v",
  );
  const { responses, steps } = catchUp(store, "a", 1, false);
  expect(responses).toEqual([20_000]);
  expect(steps).toBeGreaterThan(10);
});

test("the watchers of many keys share one pass over a long revision", () => {
  const store = open();
  const keys = Array.from({ length: 3000 }, (_, i) => `k${i}`);
  write(store, keys, "v");
  const hub = new WatchHub(store, { maxCohortWatchers: 10, chunkBytes: 16 * 1024 });
  const reads = vi.spyOn(store, "eventsSince");
  const sinks = keys.slice(0, 500).map((key) => {
    const sink = new RecordingSink();
    hub.watch({ key: Buffer.from(key), rangeEnd: undefined, startRevision: 2 }, sink);
    return sink;
  });
  runHub(hub);
  expect(sinks.map((sink) => sink.keys().join())).toEqual(keys.slice(0, 500));
  expect(reads.mock.calls.length).toBeLessThan(20);
});

test.each(["live", "prepared", "history"])(
  "does not buffer one value for all of its watch groups at once (%s)",
  (path) => {
    const store = open();
    const hub = new WatchHub(store, { maxHeldBytes: 30_000 });
    store.onEvents = (batch) => hub.publish(batch);
    store.onManyEvents = (batch) => hub.prepare(batch, 1);
    const put = () => {
      const txn = store.begin();
      txn.put(Buffer.from("k"), Buffer.alloc(10_000), 0n, false);
      for (let i = 0; i < 9; i++) txn.put(Buffer.from(`a${i}`), Buffer.alloc(0), 0n, false);
      if (path === "prepared") runSteps(store.prepareEvents() as Steps);
      txn.end();
    };
    if (path === "history") put();
    let [held, mostHeld] = [0, 0];
    const { append } = EventRun.prototype;
    const appends = vi.spyOn(EventRun.prototype, "append");
    onTestFinished(() => appends.mockRestore());
    appends.mockImplementation(function (this: EventRun, ...event) {
      mostHeld = Math.max(mostHeld, ++held);
      append.apply(this, event);
    });
    const sinks = Array.from({ length: 50 }, (_, i) => {
      const sink = new RecordingSink();
      sink.onDeliver = () => held--;
      hub.watch({ key: Buffer.from("k"), rangeEnd: Buffer.from(`l${i}`), startRevision: 2 }, sink);
      return sink;
    });
    if (path !== "history") put();
    runHub(hub);
    for (const sink of sinks) expect(sink.keys()).toEqual(["k"]);
    expect(mostHeld).toBeLessThan(5);
  },
);

test("a compaction right after a large revision cancels no watcher that was up to date", async () => {
  const store = open();
  const hub = new WatchHub(store);
  const watch = (key: string, startRevision: number) => {
    const sink = new RecordingSink();
    hub.watch({ key: Buffer.from(key), rangeEnd: undefined, startRevision, prevKv: true }, sink);
    return sink;
  };
  write(store, ["a", "b"], "old");
  const [deleted, unrelated] = [watch("a", 0), watch("c", 0)];
  write(store, ["a", "b"]);
  hub.publishFromHistory();
  store.onEvents = (batch) => hub.publish(batch);
  write(store, ["c"], "new");
  store.compact(4);
  await store.flush(1);
  for (let i = 0; i < 20 && store.compactionStep(); i++) await new Promise(setImmediate);
  const late = watch("a", 3);
  runHub(hub);
  expect([deleted.events, unrelated.events]).toEqual([["3 delete a was old"], ["4 put c=new"]]);
  expect([late.events, late.compactedAt]).toEqual([[], 4]);
  while (store.compactionStep()) await new Promise(setImmediate);
  expect(store.finishedCompaction).toBe(4);
});

test("a watcher that waits behind another watcher's large revision survives a compaction", () => {
  const store = open();
  const hub = new WatchHub(store, { maxResponseBytes: 1 });
  store.onEvents = (batch) => hub.publish(batch);
  const [large, waiting] = [new RecordingSink(), new RecordingSink()];
  const spec = { key: Buffer.from("c"), rangeEnd: undefined, startRevision: 0 };
  hub.watch({ ...spec, key: Buffer.from("a"), rangeEnd: spec.key }, large);
  const watcher = hub.watch(spec, waiting);
  write(store, ["a", "b"], "v");
  waiting.full = true;
  write(store, ["c"], "v");
  write(store, ["d"], "v");
  store.compact(4);
  runHub(hub);
  expect(large.keys()).toEqual(["a", "b"]);
  waiting.full = false;
  watcher.resume();
  runHub(hub);
  expect([waiting.events, hub.history.isHeld]).toEqual([["3 put c=v"], false]);
});
