import { expect, test } from "vitest";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import { SnapshotRetries } from "./snapshot-retries.ts";

test("backs off on consecutive failures per follower, and resets after a success", () => {
  const clock = new ManualClock();
  const reported: boolean[] = [];
  const retries = new SnapshotRetries(clock, (_, ok) => reported.push(ok));
  const pauseMsOf = (id: bigint, ok: boolean) => {
    const startMs = clock.now();
    retries.onEnded(id, ok);
    while (reported.length === 0 && clock.timers > 0) clock.advance(50);
    expect(reported.splice(0)).toEqual([ok]);
    return clock.now() - startMs;
  };
  const pausesMs = Array.from({ length: 8 }, () => pauseMsOf(1n, false));
  expect(pausesMs).toEqual([0, 0, 250, 500, 1000, 2000, 4000, 4000]);
  expect(pauseMsOf(2n, false)).toBe(0);
  expect([pauseMsOf(1n, true), pauseMsOf(1n, false)]).toEqual([0, 0]);
});
