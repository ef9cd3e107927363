// A repeating timer, like setInterval, on an injected clock.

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

export interface Cancellable {
  cancel(): void;
}

/** The part of `Clock` (src/io/time/clock.ts) that base needs, because it cannot import io. */
export interface Timers {
  setTimer(ms: number, callback: () => void, options?: { readonly unref?: boolean }): Cancellable;
}
