import { expect, test } from "vitest";
import { systemClock } from "./clock.ts";
import { suspendAwareClock, uptimeMs } from "./suspend-aware-clock.ts";

test("counts the time during which the machine was suspended", () => {
  let awakeMs = 1_000;
  let sleptMs = 0;
  const now = () => awakeMs;
  const wallNow = () => awakeMs + sleptMs;
  // The resolution is 10 ms, like that of /proc/uptime.
  const machineMs = () => Math.floor((awakeMs + sleptMs + 77_777) / 10) * 10;
  const clock = suspendAwareClock({ ...systemClock, now, wallNow }, machineMs, now);
  expect(clock.now()).toBe(1_000);
  awakeMs += 65;
  expect(clock.now()).toBe(1_065);
  sleptMs = 3_600_000;
  awakeMs += 60;
  const woken = clock.now();
  expect(Math.abs(woken - 3_601_125)).toBeLessThanOrEqual(10);
  awakeMs += 60;
  expect(clock.now()).toBe(woken + 60);
});

test("reads the uptime rarely, but notices a suspend that the wall clock hides", () => {
  let [awakeMs, sleptMs, reads] = [0, 0, 0];
  const now = () => awakeMs;
  const machineMs = () => {
    reads++;
    return awakeMs + sleptMs;
  };
  const clock = suspendAwareClock({ ...systemClock, now, wallNow: now }, machineMs, now);
  for (; awakeMs < 5_000; awakeMs += 100) clock.now();
  expect(reads).toBe(1);
  sleptMs = 60_000;
  expect(clock.now()).toBe(65_000);
});

test("does not retry an unreadable uptime at every reading", () => {
  let [awakeMs, reads] = [0, 0];
  const now = () => awakeMs;
  const machineMs = (): number => {
    reads++;
    throw new Error("/proc is not mounted");
  };
  const clock = suspendAwareClock({ ...systemClock, now, wallNow: now }, machineMs, now);
  for (; awakeMs < 1_000; awakeMs++) clock.now();
  expect(reads).toBe(20);
});

test("does not mistake a stall during a poll for a suspend", () => {
  let awakeMs = 0;
  const now = () => awakeMs;
  const holdUpsMs = [5_000];
  const machineMs = () => {
    const seenMs = awakeMs;
    awakeMs += holdUpsMs.pop() ?? 0;
    return seenMs;
  };
  const clock = suspendAwareClock({ ...systemClock, now }, machineMs, now);
  expect([clock.now(), clock.now()]).toEqual([0, 5_000]);
});

test("the uptime is positive and does not decrease", () => {
  const before = uptimeMs();
  expect(before).toBeGreaterThan(0);
  expect(uptimeMs()).toBeGreaterThanOrEqual(before);
});
