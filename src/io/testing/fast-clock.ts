// A real clock that runs `factor` times faster. It is for tests with real sockets, which cannot be
// advanced step by step.

import { type Clock, systemClock } from "../time/clock.ts";

export function fastClock(factor: number): Clock {
  return {
    now: () => systemClock.now() * factor,
    wallNow: () => systemClock.wallNow(),
    setTimer: (delayMs, callback, options) =>
      systemClock.setTimer(delayMs / factor, callback, options),
  };
}
