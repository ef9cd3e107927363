// Time as an input. Everything that waits or measures takes a Clock, so that tests and the simulator
// can own time.

export interface Timer {
  cancel(): void;
}

export interface Clock {
  /** Milliseconds from some fixed point; never goes back. May have a fraction. */
  now(): number;
  /** Milliseconds since 1970. May jump. */
  wallNow(): number;
  /** Calls `callback` once, `delayMs` or more from now. Does not keep the process alive by itself when `unref`. */
  setTimer(delayMs: number, callback: () => void, options?: { readonly unref?: boolean }): Timer;
}

/** What Node's timers can count to, some 25 days. They fire at once when it is more. */
const maxTimerMs = 2 ** 31 - 1;

/** The machine's clock. */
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
 * Milliseconds since 1970 with a fraction, for logs and traces. The fraction comes from the steady clock, which falls
 * behind when the machine sleeps or its time is set: then it is set anew.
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
