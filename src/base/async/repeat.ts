// Something done again and again, by whatever clock.

interface Cancellable {
  cancel(): void;
}

/** What a Clock (src/io/time/clock.ts) has of it. */
interface Timers {
  setTimer(ms: number, callback: () => void, options?: { readonly unref?: boolean }): Cancellable;
}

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
