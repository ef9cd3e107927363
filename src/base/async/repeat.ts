// A repeating timer, like setInterval, on an injected clock.

import type { Cancellable, Timers } from "./timers.ts";

/**
 * Calls `callback` every `ms` milliseconds until it is cancelled. The timer does not keep the
 * process alive.
 */
export function repeat(timers: Timers, ms: number, callback: () => void): Cancellable {
  let timer: Cancellable;
  const schedule = () => {
    timer = timers.setTimer(
      ms,
      () => {
        schedule();
        callback();
      },
      { unref: true },
    );
  };
  schedule();
  return { cancel: () => timer.cancel() };
}
