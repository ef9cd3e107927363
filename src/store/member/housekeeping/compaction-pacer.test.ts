import { expect, test, vi } from "vitest";
import { silentLogger } from "../../../base/log/logger.ts";
import { ManualClock, settle } from "../../../io/testing/manual-clock.ts";
import { Store } from "../../mvcc/store.ts";
import { MemoryBackend } from "../../storage/memory-backend.ts";
import { stallBackend } from "../../storage/testing/stall-backend.ts";
import { MemberMetrics } from "../metrics/member-metrics.ts";
import { CompactionPacer } from "./compaction-pacer.ts";

function put(store: Store) {
  const txn = store.begin();
  txn.put(Buffer.from("key"), Buffer.alloc(100), 0n, false);
  txn.end();
}

async function compacting(versions: number, compactionSleepMs = 1) {
  const store = Store.open({}, { backend: new MemoryBackend() });
  for (let i = 0; i < versions; i++) put(store);
  store.compact(store.currentRevision);
  await store.flush(1);
  const clock = new ManualClock();
  const dependencies = { store, clock, logger: silentLogger, metrics: new MemberMetrics() };
  const pacer = new CompactionPacer({ compactionSleepMs }, { ...dependencies, containment: {} });
  pacer.begin();
  await settle();
  return { store, clock, pacer };
}

test("makes up for the steps that a late timer missed", async () => {
  const { store, clock } = await compacting(3000);
  const step = vi.spyOn(store, "compactionStep");
  clock.advance(3);
  expect(step).toHaveBeenCalledTimes(3);
  clock.stall(10);
  clock.advance(0);
  expect(step).toHaveBeenCalledTimes(13);
});

test("runs one step at a time while writes arrive, unless another compaction is waiting", async () => {
  const { store, clock } = await compacting(3000, 0.25);
  const step = vi.spyOn(store, "compactionStep");
  const stepsInOneMs = () => {
    step.mockClear();
    clock.stall(1);
    clock.advance(0);
    return step.mock.calls.length;
  };
  expect(stepsInOneMs()).toBe(4);
  put(store);
  expect(stepsInOneMs()).toBe(1);
  put(store);
  store.compact(store.currentRevision);
  expect(stepsInOneMs()).toBe(4);
});

test("retries a failing disk with backoff until it recovers", async () => {
  const { store, clock, pacer } = await compacting(10);
  const commit = vi.spyOn(store.backend, "commit").mockRejectedValue(new Error("EIO"));
  await clock.pass(2000);
  expect(commit).toHaveBeenCalledTimes(5);
  commit.mockRestore();
  await clock.pass(2000);
  expect([pacer.isRunning, store.compactedVersions]).toEqual([false, 9]);
});

test("takes no step while the disk is stalled", async () => {
  const { store, clock, pacer } = await compacting(3000);
  const step = vi.spyOn(store, "compactionStep");
  const resume = stallBackend(store.backend);
  await clock.pass(100);
  expect(step).not.toHaveBeenCalled();
  resume();
  await clock.pass(1000);
  expect(pacer.isRunning).toBe(false);
});
