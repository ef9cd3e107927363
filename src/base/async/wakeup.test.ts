import { getEventListeners } from "node:events";
import { describe, expect, test } from "vitest";
import { ManualClock, settle } from "../../io/testing/manual-clock.ts";
import { AutoResetEvent, Wakeup } from "./wakeup.ts";

async function isResolved(promise: Promise<void>): Promise<boolean> {
  return Promise.race([promise.then(() => true), settle().then(() => false)]);
}

describe("Wakeup", () => {
  test("resumes all current waiters and forgets a wake-up that had none", async () => {
    const clock = new ManualClock();
    const wakeup = new Wakeup();
    wakeup.wake();
    const waits = [wakeup.wait(), wakeup.waitAtMost(clock, 10), wakeup.waitAtMost(clock, 20)];
    expect(await isResolved(Promise.race(waits))).toBe(false);
    wakeup.wake();
    await Promise.all(waits);
    expect([wakeup.isAwaited, clock.timers]).toEqual([false, 0]);
  });

  test("ends only the wait that times out or is aborted, and leaves no timer or listener", async () => {
    const clock = new ManualClock();
    const wakeup = new Wakeup();
    const abort = new AbortController();
    const short = wakeup.waitAtMost(clock, 10, { signal: abort.signal });
    const long = wakeup.waitAtMost(clock, 20, { signal: abort.signal });
    clock.advance(10);
    expect([await isResolved(short), await isResolved(long)]).toEqual([true, false]);
    abort.abort();
    await long;
    expect([wakeup.isAwaited, clock.timers]).toEqual([false, 0]);
    expect(getEventListeners(abort.signal, "abort")).toEqual([]);
  });
});

describe("AutoResetEvent", () => {
  test("coalesces signals sent before a wait into one", async () => {
    const event = new AutoResetEvent(new ManualClock());
    event.set();
    event.set();
    await event.wait();
    expect(await isResolved(event.wait())).toBe(false);
  });

  test("resets when it wakes a waiter, but remembers a signal sent right after that", async () => {
    const event = new AutoResetEvent(new ManualClock());
    const first = event.wait();
    event.set();
    await first;
    const second = event.wait();
    expect(await isResolved(second)).toBe(false);
    event.set();
    event.set();
    await second;
    expect(await isResolved(event.wait())).toBe(true);
  });

  test("stops waiting after the timeout, and never waits once the signal has aborted", async () => {
    const clock = new ManualClock();
    const abort = new AbortController();
    const event = new AutoResetEvent(clock, abort.signal);
    const timed = event.wait(10);
    clock.advance(10);
    await timed;
    abort.abort();
    expect(await isResolved(event.wait())).toBe(true);
  });
});
