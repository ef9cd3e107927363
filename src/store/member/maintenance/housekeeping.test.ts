import { expect, test, vi } from "vitest";
import { stallBackend } from "../../storage/testing/stall-backend.ts";
import { MemberWorld } from "../testing/member-world.ts";

test("flushes a trickle of writes every ten flush delays, and one delay after it ends", async () => {
  const world = new MemberWorld(1, { flushDelayMs: 1000, snapshotCount: 10_000 });
  const { store } = await world.open();
  await world.pass(2000);
  const flush = vi.spyOn(store, "flush");
  for (let i = 0; i < 50; i++) {
    await world.put("key", String(i));
    await world.pass(500);
  }
  expect(flush).toHaveBeenCalledTimes(2);
  await world.pass(1000);
  expect(store.isDirty).toBe(false);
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
