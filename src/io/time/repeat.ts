// Runs asynchronous work periodically on an injected clock.

import type { Clock, Timer } from "./clock.ts";

/**
 * Calls `work` after `intervalMs`, and again `intervalMs` after each call has settled, so calls
 * never overlap. Cancelling the returned timer also aborts the signal of a call in progress. `work`
 * must handle its own errors.
 */
export function repeat(
  clock: Clock,
  intervalMs: number,
  work: (signal: AbortSignal) => Promise<void>,
): Timer {
  const cancellation = new AbortController();
  const run = (): void =>
    void work(cancellation.signal).finally(() => {
      if (!cancellation.signal.aborted) timer = clock.setTimer(intervalMs, run);
    });
  let timer = clock.setTimer(intervalMs, run);
  return {
    cancel() {
      cancellation.abort();
      timer.cancel();
    },
  };
}
