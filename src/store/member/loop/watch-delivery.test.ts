import { expect, onTestFinished, test, vi } from "vitest";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { ArrayHistory, RecordingSink } from "../../mvcc/testing/watch-fakes.ts";
import { WatchHub } from "../../mvcc/watch/watch-hub.ts";
import type { WatchSink } from "../../mvcc/watch/watcher.ts";
import { MemberWorld, turns } from "../testing/member-world.ts";
import { holdCheckMs, maxCompactionDelayMs, maxPacedMs, WatchDelivery } from "./watch-delivery.ts";

const spec = { key: Buffer.from("k"), rangeEnd: Buffer.from("l"), prevKv: true };

/** Runs 12 rounds of closed-loop writers beside a watcher whose client takes `windowBytes` in each turn of the event loop. */
async function underLoad(windowBytes: number, valueBytes: number, writers: number) {
  const world = new MemberWorld(1, { walSegmentBytes: 1 << 23, snapshotCount: 1e6 });
  const { store, watchHub } = await world.open();
  onTestFinished(() => world.close());
  let [unsentBytes, seen] = [0, store.currentRevision];
  const sink: WatchSink = {
    deliver(run, from, to) {
      if (unsentBytes >= windowBytes) return false;
      unsentBytes += run.startOf(to) - run.startOf(from);
      seen = run.lastRevision;
      return true;
    },
    deliverPart: () => expect.unreachable(),
    maxMeasuredBytes: 0,
    compacted: () => expect.unreachable(),
    caughtUp: () => {},
  };
  const watcher = watchHub.watch({ ...spec, startRevision: 0 }, sink);
  const value = "v".repeat(valueBytes);
  let elapsed = 0;
  let running = writers;
  for (let writer = 0; writer < writers; writer++) {
    void (async () => {
      for (let round = 0; round < 12; round++) {
        await world.put(`k${writer}`, value);
        // Simulate the round trip to the client.
        await turns(2);
      }
      running--;
    })();
  }
  for (; running > 0; elapsed++) {
    await turns(1);
    unsentBytes = Math.max(0, unsentBytes - windowBytes);
    if (unsentBytes < windowBytes) watcher.resume();
    // The pause between live deliveries ends only if the clock advances.
    world.clock.advance(0.05);
  }
  return { turns: elapsed, roundsBehind: (store.currentRevision - seen) / writers };
}

test.each([
  [3000, 80],
  [200_000, 3],
])(
  "a watcher with a small window keeps up with values of %d bytes from %d writers",
  async (bytes, writers) => {
    expect((await underLoad(32 * 1024, bytes, writers)).roundsBehind).toBeLessThan(2);
  },
);

test("a stalled watcher does not slow down the writers", async () => {
  const unlimited = await underLoad(Number.MAX_SAFE_INTEGER, 3000, 50);
  expect((await underLoad(0, 3000, 50)).turns).toBeLessThanOrEqual(unlimited.turns + 2);
});

test("a steady stream of events to many watchers is sent in larger responses, until it stops", async () => {
  const world = new MemberWorld();
  const { watchHub } = await world.open();
  onTestFinished(() => world.close());
  const sentMs: number[] = [];
  const deliver = () => {
    if (sentMs.at(-1) !== world.clock.now()) sentMs.push(world.clock.now());
    return true;
  };
  for (let count = 0; count < 1000; count++)
    watchHub.watch({ ...spec, startRevision: 0 }, Object.assign(new RecordingSink(), { deliver }));
  /** Puts every 2 ms, and returns the times between the deliveries. */
  const gapsOfPuts = async (count: number) => {
    sentMs.length = 0;
    for (let done = 0; done < count; done++) {
      await world.put("k", "v");
      await turns(1);
      world.clock.advance(2);
    }
    await world.pass(100);
    return sentMs.slice(1).map((ms, at) => Math.round(ms - sentMs[at]!));
  };
  const gapsMs = await gapsOfPuts(150);
  expect([gapsMs[0], gapsMs.at(-1), Math.max(...gapsMs)]).toEqual([10, 30, 30]);
  expect(await gapsOfPuts(2)).toEqual([10]);
});

/** Creates a watcher that is 500 steps of history behind. Each step takes 0.1 ms. */
function farBehind() {
  const [history, clock, sink] = [new ArrayHistory(), new ManualClock(), new RecordingSink()];
  for (let i = 0; i < 500; i++) history.put("k", "v".repeat(1000));
  const watchHub = new WatchHub(history, { chunkBytes: 1 });
  const raw = { commit: 1000 };
  const delivery = new WatchDelivery({ watchHub, clock, raw });
  onTestFinished(() => delivery.stop());
  sink.onDeliver = vi.fn(() => clock.advance(0.1));
  watchHub.watch({ ...spec, startRevision: 2 }, sink);
  return { clock, sink, delivery };
}

test("catching up gets time in proportion to the other work", async () => {
  const { clock, sink } = farBehind();
  await turns(1);
  const calm = sink.deliveries;
  expect(calm).toBeLessThan(6);
  clock.advance(5);
  await turns(1);
  expect(sink.deliveries - calm).toBeGreaterThan(50);
});

test("pacing delays committed entries for a limited time only", async () => {
  const { clock, delivery } = farBehind();
  await turns(10);
  expect(delivery.admitsEntry(1, 1_000_000)).toBe(true);
  expect(delivery.admitsEntry(2, 1_000_000)).toBe(false);
  clock.advance(maxPacedMs + 1);
  for (let index = 2; index <= 1000; index++)
    expect(delivery.admitsEntry(index, 1_000_000)).toBe(true);
});

test.each([
  ["stalled", 0, holdCheckMs],
  ["slow", 1, maxCompactionDelayMs],
])(
  "a %s watcher of a large revision delays a compaction for a limited time",
  async (_, parts, limitMs) => {
    const [history, clock, sink] = [new ArrayHistory(), new ManualClock(), new RecordingSink()];
    const watchHub = new WatchHub(history, { maxResponseBytes: 1, partBytes: 1 });
    history.onBatch = (batch) => watchHub.publish(batch);
    const delivery = new WatchDelivery({ watchHub, clock, raw: { commit: 0 } });
    onTestFinished(() => delivery.stop());
    let room = 0;
    sink.onDeliver = () => {
      sink.full = room-- <= 0;
    };
    const watcher = watchHub.watch({ ...spec, startRevision: 0 }, sink);
    history.apply(Array.from({ length: 100 }, (_, i) => ({ key: `k${i}`, value: "v" })));
    history.put("a", "v");
    history.compact(3);
    for (let ms = 0; ms < limitMs; ms += holdCheckMs / 2) {
      room = parts;
      watcher.resume();
      await turns(2);
      expect(watchHub.history.delaysCompaction).toBe(true);
      clock.advance(holdCheckMs / 2);
    }
    expect(watchHub.history.isHeld).toBe(false);
  },
);
