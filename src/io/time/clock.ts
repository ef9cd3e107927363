// The clock interface. All code that waits or measures time takes a Clock, so that tests and the
// simulator can control time.

/** A callback that `Clock.setTimer` has scheduled. */
export interface Timer {
  /** Prevents the callback. Does nothing if it has already run. */
  cancel(): void;
}

/** A source of time and timers. Tests can implement it to control time. */
export interface Clock {
  /** Returns monotonic milliseconds since an arbitrary origin. The value may be fractional. */
  now(): number;
  /** Returns the milliseconds since 1970. The value may jump when the system time is set. */
  wallNow(): number;
  /**
   * Calls `callback` once, after at least `delayMs`. With `unref`, the timer does not keep the
   * process alive.
   */
  setTimer(
    delayMs: number,
    callback: () => void,
    options?: {
      /** Lets the process exit while the timer is pending. Defaults to false. */
      readonly unref?: boolean;
    },
  ): Timer;
}

/**
 * The longest delay that Node's timers support, about 25 days. With a longer one they fire
 * immediately.
 */
const maxTimerMs = 2 ** 31 - 1;

/** The real clock. */
export const systemClock: Clock = {
  now: () => performance.now(),
  wallNow: () => Date.now(),
  setTimer(delayMs, callback, options) {
    const handle = setTimeout(callback, Math.min(delayMs, maxTimerMs));
    if (options?.unref) handle.unref();
    return { cancel: () => clearTimeout(handle) };
  },
};

/**
 * Returns a function that gives the milliseconds since 1970 with a fraction, for logs and traces.
 * The fraction comes from the monotonic clock. The two clocks are resynchronized when they diverge,
 * as after a suspend or a change of the system time.
 */
export function preciseWallClock(
  clock: Pick<Clock, "now" | "wallNow"> = systemClock,
): () => number {
  let originMs = clock.wallNow() - clock.now();
  return () => {
    const [steadyMs, wallMs] = [clock.now(), clock.wallNow()];
    if (Math.abs(originMs + steadyMs - wallMs) > 2) originMs = wallMs - steadyMs;
    return originMs + steadyMs;
  };
}
