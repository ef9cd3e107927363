// A monotonic clock that also counts the time during which the machine was suspended. The normal
// monotonic clock stops during a suspend, but leases still expire. With that clock, a process that
// resumed would believe that it still held them.

import { platform } from "../platform/platform.ts";
import { type Clock, systemClock } from "./clock.ts";

/**
 * Reading the uptime opens a file, which would be a tenth of an idle member's CPU time if every
 * timer did it. The wall clock keeps running during a suspend, so the uptime is read when the wall
 * clock has drifted from the monotonic clock by `maxDriftMs`. It is also read at a long interval,
 * in case the wall clock was set back by the length of the suspend.
 */
const maxDriftMs = 50;
const pollIntervalMs = 5000;
/** The delay after a failed read. Without /proc every read fails, and an exception is expensive. */
const retryMs = 50;
/** The uptime has a resolution of 10 ms, so a difference below this is treated as noise. */
const minSuspendMs = 500;
/**
 * No machine suspends and resumes within this time. Skipping the check lets a busy member read one
 * clock per request instead of two.
 */
const skipCheckMs = 0.1;

/**
 * Returns the milliseconds since boot, which are the same for all processes. Time spent suspended
 * is included. Throws if no file descriptor is available.
 */
export function uptimeMs(): number {
  return platform.uptimeMs();
}

/**
 * Returns a clock that adds to `clock` the time that the machine has been suspended since the first
 * call of `now`. On systems that do not report that time, it equals `clock`.
 */
export function suspendAwareClock(
  clock: Clock = systemClock,
  machineMs = uptimeMs,
  awakeMs = () => performance.now(),
): Clock {
  let initialOffsetMs: number | undefined;
  let suspendedMs = 0;
  let polledAtMs = Number.NEGATIVE_INFINITY;
  let polledAtWallMs = 0;
  let failedAtMs = Number.NEGATIVE_INFINITY;
  let comparedAtMs = Number.NEGATIVE_INFINITY;
  const poll = (now: number, wallNow: number): void => {
    if (now - failedAtMs < retryMs) return;
    try {
      // The uptime is read between two readings of the process's clock, so that a stall between the
      // reads is not mistaken for a suspend.
      const [beforeMs, totalMs, afterMs] = [awakeMs(), machineMs(), awakeMs()];
      initialOffsetMs ??= totalMs - beforeMs;
      const grownMs = totalMs - afterMs - initialOffsetMs;
      if (grownMs > suspendedMs + minSuspendMs) suspendedMs = grownMs;
      polledAtMs = now;
      polledAtWallMs = wallNow;
    } catch {
      failedAtMs = now;
    }
  };
  return {
    now() {
      const now = clock.now();
      if (now > comparedAtMs && now - comparedAtMs < skipCheckMs) return now + suspendedMs;
      comparedAtMs = now;
      const wallNow = clock.wallNow();
      const sinceMs = now - polledAtMs;
      if (sinceMs >= pollIntervalMs || Math.abs(wallNow - polledAtWallMs - sinceMs) >= maxDriftMs)
        poll(now, wallNow);
      return now + suspendedMs;
    },
    wallNow: () => clock.wallNow(),
    setTimer: (delayMs, callback, options) => clock.setTimer(delayMs, callback, options),
  };
}
