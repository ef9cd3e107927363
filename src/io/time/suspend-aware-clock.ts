// Time that also passes while the machine is suspended. The usual clock of a process stands still then, and leases end
// all the same: who woke up would take them for good for as long again as was left before.

import { readFileSync } from "node:fs";
import { type Clock, systemClock } from "./clock.ts";

/** Looking costs some microseconds. */
const pollIntervalMs = 50;
/** The machine tells hundredths of a second: less than this is no sleep. */
const minSuspendMs = 500;
/** No machine falls asleep and wakes within this, so a busy member reads one clock a request instead of two. */
const skipCheckMs = 0.1;

/**
 * Milliseconds since the machine started, with those during which it was suspended (without them where there is no /proc);
 * the same in all its processes. Throws when no open file is to be had.
 */
export function uptimeMs(): number {
  if (process.platform !== "linux") return Number(process.hrtime.bigint() / 1000n) / 1000;
  return Number.parseFloat(readFileSync("/proc/uptime", "latin1")) * 1000;
}

/** `clock`, and what the machine has slept since the time was first asked for. Where the machine does not tell, `clock` alone. */
export function suspendAwareClock(
  clock: Clock = systemClock,
  machineMs = uptimeMs,
  awakeMs = () => performance.now(),
): Clock {
  let initialOffsetMs: number | undefined;
  let suspendedMs = 0;
  let polledAtMs = Number.NEGATIVE_INFINITY;
  let polledAtWallMs = 0;
  let comparedAtMs = Number.NEGATIVE_INFINITY;
  const poll = (): void => {
    try {
      // In this order, so that a process that is held up between two readings does not take that for sleep.
      const [beforeMs, totalMs, afterMs] = [awakeMs(), machineMs(), awakeMs()];
      initialOffsetMs ??= totalMs - beforeMs;
      const grownMs = totalMs - afterMs - initialOffsetMs;
      if (grownMs > suspendedMs + minSuspendMs) suspendedMs = grownMs;
    } catch {
      // The next look tells.
    }
  };
  return {
    now() {
      const now = clock.now();
      if (now > comparedAtMs && now - comparedAtMs < skipCheckMs) return now + suspendedMs;
      comparedAtMs = now;
      const wallNow = clock.wallNow();
      // The wall clock goes on during a sleep, so the very first answer after one is right.
      if (now - polledAtMs >= pollIntervalMs || wallNow - polledAtWallMs >= pollIntervalMs) {
        polledAtMs = now;
        polledAtWallMs = wallNow;
        poll();
      }
      return now + suspendedMs;
    },
    wallNow: () => clock.wallNow(),
    setTimer: (delayMs, callback, options) => clock.setTimer(delayMs, callback, options),
  };
}
