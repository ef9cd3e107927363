import { cachedDataVersionTag, getHeapStatistics } from "node:v8";
import { expect, test, vi } from "vitest";
import { processHeap } from "./process-heap.ts";

test("a scavenge frees young buffers at once, and keeps the compile cache valid", () => {
  const collect = processHeap().collectYoung;
  const tag = cachedDataVersionTag();
  collect();
  for (let at = 0; at < 10; at++) Buffer.allocUnsafeSlow(100_000);
  const beforeBytes = getHeapStatistics().external_memory;
  collect();
  expect(beforeBytes - getHeapStatistics().external_memory).toBeGreaterThan(500_000);
  expect(cachedDataVersionTag()).toBe(tag);
});

test("a full collection frees unreachable objects without a warning", async () => {
  const heap = processHeap();
  using warn = vi.spyOn(process, "emitWarning");
  const reference = new WeakRef({});
  await new Promise(setImmediate);
  // The first call may join a collection that has already marked the object.
  await heap.collectAll();
  await heap.collectAll();
  expect(reference.deref()).toBeUndefined();
  expect(process.emitWarning).toBe(warn);
  expect(warn).not.toHaveBeenCalled();
});
