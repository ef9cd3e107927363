import { expect, onTestFinished, test, vi } from "vitest";
import { putCommand } from "../src/store/member/testing/member-world.ts";
import { Store } from "../src/store/mvcc/store.ts";
import { ScriptedCluster } from "./scripted-cluster.ts";

test.each([
  { limit: "time", flushBytes: 1e9, puts: 124, gapMs: 500 },
  { limit: "size", flushBytes: 400_000, puts: 130, gapMs: 40 },
])("members reach the $limit limit of a flush in turn", async ({ flushBytes, puts, gapMs }) => {
  const cluster = new ScriptedCluster(3, 1, {
    flushChanges: 1e6,
    flushBytes,
    // A new segment of the WAL would call for an earlier flush.
    walSegmentBytes: 1e6,
  });
  onTestFinished(() => cluster.stop());
  const [leader] = await cluster.start();
  const flush = vi.spyOn(Store.prototype, "flush");
  onTestFinished(() => flush.mockRestore());
  const flushesPerPut: number[] = [];
  for (let put = 0; put < puts; put++) {
    void leader.replica?.proposeAsync(...putCommand("key", "v".repeat(4000)));
    flush.mockClear();
    await cluster.pass(gapMs);
    // The members' first flushes follow their common start.
    if (put * gapMs >= 2000 && flush.mock.calls.length > 0)
      flushesPerPut.push(flush.mock.calls.length);
  }
  expect(flushesPerPut).toEqual([1, 1, 1]);
});
