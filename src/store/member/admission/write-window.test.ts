// Runs a full window against a model of a disk.

import { expect, test } from "vitest";
import { WriteWindow } from "./write-window.ts";

/** Returns the windows and latencies of 100 batches, after as many for settling. */
function saturate(latencyOf: (windowMs: number) => number) {
  const window = new WriteWindow();
  window.observe(0, 1, 1, { pending: 0, pendingBytes: 0 });
  let nowMs = 1;
  return Array.from({ length: 200 }, () => {
    const [proposedMs, latencyMs] = [nowMs, latencyOf(window.sizeMs)];
    nowMs += latencyMs;
    window.observe(proposedMs, nowMs, nowMs, { pending: 5000, pendingBytes: 1e7 });
    return { latencyMs, sizeMs: window.sizeMs };
  }).slice(100);
}

test.each([1, 5, 20])("writes that take %i times their estimate stay fast", (factor) => {
  for (const { latencyMs } of saturate((ms) => 1 + factor * ms))
    expect(latencyMs).toBeLessThan(125);
});

test.each([60, 100, 400])("the window covers a sync that has slowed to %i ms", (syncMs) => {
  for (const { sizeMs } of saturate(() => syncMs)) expect(sizeMs).toBeGreaterThan(0.7 * syncMs);
});

test.each([1200, 4000])("the window stays open at a round trip of %i ms", (roundTripMs) => {
  for (const { sizeMs } of saturate(() => roundTripMs)) expect(sizeMs).toBeGreaterThan(500);
});

test("a wait opens the window only if the bytes in flight cannot have caused it", () => {
  const window = new WriteWindow();
  window.observeIdle(800, 10_000_000);
  expect(window.sizeMs).toBe(20);
  window.observeIdle(800, 1000);
  expect(window.sizeMs).toBe(200);
});
