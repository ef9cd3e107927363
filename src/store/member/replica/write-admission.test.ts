import { expect, test } from "vitest";
import { MemberWorld, turns } from "../testing/member-world.ts";

test.each([
  ["for a database that falls behind", { flushBytes: 1000 }],
  ["against the quota", { quotaBytes: 80_000, flushBytes: 10_000 }],
])("does not count the memory of one long delete %s", async (_, options) => {
  const world = new MemberWorld(1, { stepKeys: 50, applyPauseMs: 50, ...options });
  const { store } = await world.open();
  for (let i = 0; i < 500; i++) {
    await world.put(`k/${i}`, "");
    await store.whenFlushed();
  }
  const deleting = world.delete("k/", "k0");
  while (!store.openTxn) await turns(1);
  while (store.openTxn && store.memtableBytes < 80_000) await world.pass(50);
  expect(store.openTxn).toBeDefined();
  await Promise.all([deleting, world.put("other", "v"), world.pass(2000, 50)]);
  expect([world.get("other"), world.replica.alarms()]).toEqual(["v", []]);
  await world.close();
});
