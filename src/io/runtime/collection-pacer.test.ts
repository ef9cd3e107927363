import { expect, onTestFinished, test } from "vitest";
import { bufferGrowth } from "../../base/buffer-growth.ts";
import { ManualClock, settle } from "../testing/manual-clock.ts";
import { paceCollections } from "./collection-pacer.ts";

/** Paces a model of a heap. All sizes are in MiB. */
function createWorld({
  old = 20,
  jitter = 0,
  load = 0,
  limit = 4096,
  finish = () => Promise.resolve(),
} = {}) {
  const clock = new ManualClock();
  const heap = { objects: 0, shortLived: 0, longLived: 0, peak: 0 };
  const counts = { young: 0, all: 0, trims: 0 };
  const model = {
    limitBytes: limit * 2 ** 20,
    usedBytes: () => ({
      young: heap.objects * 2 ** 20,
      old: old * 2 ** 20,
      buffers: (heap.shortLived + heap.longLived) * 2 ** 20,
    }),
    busyMs: () => load * clock.now(),
    collectYoung() {
      counts.young++;
      heap.objects = heap.shortLived = 0;
    },
    async collectAll() {
      counts.all++;
      await finish();
      heap.longLived = 0;
    },
    trim: () => counts.trims++,
  };
  const pacer = paceCollections(clock, model, jitter);
  onTestFinished(() => pacer[Symbol.dispose]());
  /** Each write leaves 3 MiB of dead buffers, of which a scavenge frees two. */
  const write = async (times: number, everyMs: number, objects = 1) => {
    for (let at = 0; at < times; at++) {
      heap.objects += objects;
      heap.shortLived += 2;
      heap.longLived += 1;
      heap.peak = Math.max(heap.peak, heap.shortLived + heap.longLived);
      bufferGrowth.publish(undefined);
      await settle();
      clock.advance(everyMs);
    }
  };
  return { clock, heap, counts, pacer, write };
}

test("bounds the dead buffers of a burst with fewer full collections than V8, and trims afterwards", async () => {
  const { clock, heap, counts, write } = createWorld();
  await write(134, 50);
  expect(heap.peak).toBeLessThan(32);
  expect(counts).toMatchObject({ all: 5, trims: 0 });
  clock.advance(60_000);
  expect(counts).toMatchObject({ all: 6, trims: 1 });
});

test("collects the whole heap only for 32 MiB of garbage under a light load", async () => {
  const { heap, counts, write } = createWorld();
  await write(120, 1000);
  expect(counts).toEqual({ young: 120, all: 3, trims: 3 });
  expect(heap.peak).toBeLessThan(38);
});

test("does not mistake a light load for a burst if the young generation is tiny", async () => {
  const { clock, heap, counts, write } = createWorld();
  clock.advance(5000);
  await write(120, 1000, 0);
  expect(counts.all).toBe(3);
  expect(heap.peak).toBeLessThan(42);
});

test("collects a heap with a small limit every 10 s under a light load", async () => {
  const { counts, write } = createWorld({ limit: 64 });
  await write(30, 1000);
  expect(counts).toEqual({ young: 30, all: 3, trims: 3 });
});

test("leaves an idle process, and a load that mostly allocates objects, to V8", async () => {
  const { clock, counts, write } = createWorld();
  clock.advance(60_000);
  await write(10, 10, 4);
  expect(counts).toEqual({ young: 0, all: 0, trims: 0 });
});

test("does not mistake the buffers that survive V8's own scavenges for a burst", async () => {
  const { heap, counts, write } = createWorld();
  for (let round = 0; round < 10; round++) {
    await write(8, 1, 4);
    heap.objects = heap.shortLived = 0;
  }
  expect(counts).toEqual({ young: 0, all: 0, trims: 0 });
});

test("tidies a process that is busy with small requests once a minute", async () => {
  const { counts, write } = createWorld({ load: 0.5 });
  await write(90, 1000, 4);
  expect(counts.young).toBeLessThan(20);
  expect(counts.trims).toBe(2);
});

test("does not collect a large heap for little garbage", async () => {
  const { clock, counts, write } = createWorld({ old: 1000 });
  await write(50, 50);
  clock.advance(60_000);
  expect(counts).toMatchObject({ all: 0, trims: 1 });
});

test.each([
  ["hangs", () => new Promise<void>(() => {})],
  ["fails", () => Promise.reject(new Error("unsupported"))],
])("continues if a full collection %s", async (_, finish) => {
  const { counts, write } = createWorld({ finish });
  await write(50, 10);
  expect(counts).toMatchObject({ young: 25, all: 2 });
});

test("does nothing once it is disposed", async () => {
  const { counts, pacer, write } = createWorld();
  pacer[Symbol.dispose]();
  await write(10, 1000);
  expect(counts).toEqual({ young: 0, all: 0, trims: 0 });
});

test("processes that start together collect at different times", async () => {
  const worlds = [createWorld(), createWorld({ jitter: 0.5 })];
  for (const { write } of worlds) await write(1, 900);
  expect(worlds.map(({ counts }) => counts.young)).toEqual([0, 1]);
});
