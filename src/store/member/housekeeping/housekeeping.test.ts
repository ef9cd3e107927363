import { expect, test, vi } from "vitest";
import { stallBackend } from "../../storage/testing/stall-backend.ts";
import { MemberWorld } from "../testing/member-world.ts";

test("flushes a trickle of writes every 60 flush delays, and one delay after it ends", async () => {
  const world = new MemberWorld(1, { flushDelayMs: 1000, snapshotCount: 10_000 });
  const { store } = await world.open();
  await world.pass(2000);
  const flush = vi.spyOn(store, "flush");
  for (let i = 0; i < 140; i++) {
    await world.put("key", String(i));
    await world.pass(500);
  }
  expect(flush).toHaveBeenCalledTimes(1);
  await world.pass(1000);
  expect(store.isDirty).toBe(false);
  await world.close();
});

test("a compaction that arrives during a flush does not wait for the trickle's next flush", async () => {
  const world = new MemberWorld(1, { flushDelayMs: 1000, snapshotCount: 10_000 });
  const { store } = await world.open();
  await world.pass(2000);
  await world.put("key", "value");
  const resume = stallBackend(store.backend);
  await world.pass(2000);
  expect(store.pendingFlushes).toBe(1);
  await world.compact(2);
  resume();
  for (let i = 0; i < 4; i++) {
    await world.put("key", String(i));
    await world.pass(500);
  }
  expect(store.finishedCompaction).toBe(2);
  await world.close();
});

/** Starts a routine flush whose commit takes 100 steps of 1 ms, and lets it run for 50 ms. */
async function startLongFlush(quietMs: number) {
  const world = new MemberWorld(1, { flushDelayMs: 100_000, flushBytes: 100_000 });
  const { store } = await world.open();
  await world.pass(quietMs);
  const commit = store.backend.commit.bind(store.backend);
  const progress = { steps: 0 };
  vi.spyOn(store.backend, "commit").mockImplementationOnce(async (batch, onVisible) => {
    for (; progress.steps < 100; progress.steps++) {
      world.clock.stall(1);
      await batch.pace?.rest();
    }
    return commit(batch, onVisible);
  });
  await world.put("key", "x".repeat(110_000));
  await world.pass(50, 1);
  return { world, progress };
}

test("a flush that closely follows the previous one runs at full speed", async () => {
  const { world, progress } = await startLongFlush(1000);
  expect(progress.steps).toBe(100);
  await world.close();
});

test.each<[string, (world: MemberWorld) => unknown]>([
  ["a compaction", (world) => world.compact(2)],
  ["a burst of writes", (world) => world.put("other", "x".repeat(50_000))],
  ["another flush", ({ replica }) => void replica.store.flush(replica.appliedIndex)],
])("the flush of a quiet member sleeps for most of the time, until %s begins", async (_, begin) => {
  const { world, progress } = await startLongFlush(10_000);
  expect(progress.steps).toBeGreaterThan(5);
  expect(progress.steps).toBeLessThan(20);
  await begin(world);
  await world.pass(30, 1);
  expect(progress.steps).toBe(100);
  await world.close();
});

test("a flush waits while the disk is stalled", async () => {
  const world = new MemberWorld(1, { flushDelayMs: 1000 });
  const { store } = await world.open();
  await world.pass(2000);
  await world.put("key", "value");
  const commit = vi.spyOn(store.backend, "commit");
  const resume = stallBackend(store.backend);
  await world.pass(5000);
  expect(commit).not.toHaveBeenCalled();
  resume();
  await world.pass(1000);
  expect(store.isDirty).toBe(false);
  await world.close();
});

test("reports each compaction to the watchers", async () => {
  const world = new MemberWorld();
  const { watchHub } = await world.open();
  const revisions: number[] = [];
  watchHub.history.onCompacted = () => revisions.push(watchHub.history.announcedCompactRevision);
  for (const value of ["1", "2"]) await world.put("key", value);
  await world.compact(2);
  await world.put("key", "3");
  expect(revisions).toEqual([2]);
  await world.close();
});
