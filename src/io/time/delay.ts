// Waiting that can be called off, or has a limit.

import { listenForAbort } from "../../base/async/listen-for-abort.ts";
import type { Clock } from "./clock.ts";

/** Resolves after `delayMs`, or at once when `signal` aborts; the caller looks at the signal. */
export function delay(clock: Clock, delayMs: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    if (signal?.aborted) return resolve();
    const done = () => {
      timer.cancel();
      signal?.removeEventListener("abort", done);
      resolve();
    };
    // As Node's timers do; a loop of waits then lets time pass on the clocks of tests, too.
    const timer = clock.setTimer(Math.max(delayMs, 1), done);
    if (signal) listenForAbort(signal, done);
  });
}

/** As `work`, or undefined when that takes longer than `limitMs`: it goes on, and its failure is ignored then. */
export async function waitAtMost<Result>(
  clock: Clock,
  limitMs: number,
  work: Promise<Result>,
): Promise<Result | undefined> {
  const waiting = new AbortController();
  const late = delay(clock, limitMs, waiting.signal).then(() => undefined);
  return Promise.race([work, late]).finally(() => waiting.abort());
}
