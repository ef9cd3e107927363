// Something done again and again, by whatever clock.

import type { Cancellable, Timers } from "./timers.ts";

/** Calls `callback` every `ms`, from one call to the next, until cancelled. Does not keep the process alive. */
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
