import { expect, test } from "vitest";
import { Status } from "../../base/status.ts";
import { ManualClock } from "../../io/testing/manual-clock.ts";
import { Retries } from "./retries.ts";

const rule = {
  maxAttempts: 3,
  codes: new Set([Status.UNAVAILABLE]),
  backoff: { initialMs: 100, maxMs: 1_000 },
};

test("retries a call that may have been executed only if it is idempotent", () => {
  const retries = new Retries(rule, { clock: new ManualClock() });
  const code = Status.UNAVAILABLE;
  expect(retries.allows({ code, notExecuted: false }, false)).toBe(false);
  expect(retries.allows({ code, notExecuted: false }, true)).toBe(true);
  expect(retries.allows({ code, notExecuted: true }, false)).toBe(true);
  expect(retries.allows({ code: Status.CANCELLED, notExecuted: true }, true)).toBe(false);
});

test.each([
  ["no attempts remain", {}, [100, 300]],
  ["the deadline would come first", { deadlineMs: 250 }, [100]],
  ["the signal aborts", { signal: AbortSignal.abort() }, []],
])("stops retrying when %s", async (_why, limits, expected) => {
  const clock = new ManualClock();
  const retries = new Retries(rule, { clock });
  const timesMs: number[] = [];
  const tryAll = async () => {
    while (await retries.pause(limits)) timesMs.push(clock.now());
  };
  await Promise.all([tryAll(), clock.pass(10_000)]);
  expect(timesMs).toEqual(expected);
});
