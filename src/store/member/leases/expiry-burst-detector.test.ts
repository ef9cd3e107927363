import { expect, test } from "vitest";
import { MemberWorld, turns } from "../testing/member-world.ts";

const ids = Array.from({ length: 3000 }, (_, i) => (BigInt(i) - 1000n) * 2n ** 50n + 1n);

test.each([
  ["after the last", {}, true],
  ["meanwhile when memory is short", { flushBytes: 40_000 }, false],
  ["meanwhile when the quota is near", { quotaBytes: 1_900_000 }, false],
])("expires thousands of leases in one tick and flushes them %s", async (_, options, waits) => {
  const world = new MemberWorld(1, { maxPendingProposals: 10_000, ...options });
  const { store, lessor } = await world.open();
  await Promise.all(ids.map((id) => world.grant(id, 5)));
  await Promise.all(ids.map((lease) => world.put(`k/${lease}`, "v", { lease })));
  await world.pass(4900);
  await store.whenFlushed();
  const revision = store.currentRevision;
  world.clock.advance(100);
  while (lessor.size > 0) await turns(1);
  expect([store.keyCount, store.currentRevision]).toEqual([0, revision + ids.length]);
  expect(store.pendingChanges === ids.length).toBe(waits);
  await store.whenFlushed();
  await world.pass(500);
  await store.whenFlushed();
  expect(store.isDirty).toBe(false);
  expect((await world.reopen()).lessor.size).toBe(0);
  await world.close();
});
