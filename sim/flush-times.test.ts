import { expect, onTestFinished, test, vi } from "vitest";
import { putCommand } from "../src/store/member/testing/member-world.ts";
import { Store } from "../src/store/mvcc/store.ts";
import { ScriptedCluster } from "./scripted-cluster.ts";

test("the members of a cluster flush a trickle of writes at different times", async () => {
  const cluster = new ScriptedCluster(3, 1, { flushChanges: 1e6, flushBytes: 1e9 });
  onTestFinished(() => cluster.stop());
  const [leader] = await cluster.start();
  const flush = vi.spyOn(Store.prototype, "flush");
  onTestFinished(() => flush.mockRestore());
  const flushesPerPut: number[] = [];
  for (let put = 0; put < 24; put++) {
    void leader.replica?.proposeAsync(...putCommand("key", "value"));
    flush.mockClear();
    await cluster.pass(500);
    // The members' first flushes follow their common start.
    if (put >= 4 && flush.mock.calls.length > 0) flushesPerPut.push(flush.mock.calls.length);
  }
  expect(flushesPerPut).toEqual([1, 1, 1]);
});
