import { expect, test, vi } from "vitest";
import { ManualClock } from "../testing/manual-clock.ts";
import { releaseMemoryWhenIdle, thisProcess } from "./idle-memory.ts";

/** Returns the number of collections after intervals in which the loop was busy for `busyMs`. */
function collections(
  busyMs: number[],
  youngBytes = 60e6,
  oldBytes = 20e6,
  program: "member" | "scheduler" = "member",
): number {
  const clock = new ManualClock();
  const collect = vi.fn(async () => {});
  let totalMs = 0;
  const heap = () => ({ youngBytes, oldBytes });
  releaseMemoryWhenIdle(program, { clock, busyMs: () => totalMs, heap, collect });
  for (const ms of busyMs) {
    totalMs += ms;
    clock.advance(5_000);
  }
  return collect.mock.calls.length;
}

test("collects once after each burst, and never under load", () => {
  expect(collections([4_000, 500, 100])).toBe(0);
  expect(collections([4_000, 10, 10, 10])).toBe(1);
  expect(collections([4_000, 10, 4_000, 10])).toBe(2);
});

test("frees what the start of Transfer or the agent has left", () => {
  expect(collections([10, 10], 15e6, 17e6, "scheduler")).toBe(1);
  expect(collections([10, 10], 15e6, 17e6, "member")).toBe(0);
});

test("does not collect if there is little to gain or the pause would be long", () => {
  expect(collections([4_000, 10], 4e6)).toBe(0);
  expect(collections([4_000, 10], 60e6, 500e6)).toBe(0);
});

test("a collection frees the unreachable objects of this process", async () => {
  const reference = new WeakRef({});
  await new Promise(setImmediate);
  await thisProcess.collect();
  expect(reference.deref()).toBeUndefined();
  expect(thisProcess.heap().oldBytes).toBeGreaterThan(0);
});
