// Abortable delays and timeouts on an injected clock.

import { listenForAbort, stopListening } from "../../base/async/abort.ts";
import type { Clock } from "./clock.ts";

/**
 * Resolves after `delayMs`, or as soon as one of the signals aborts. It never rejects, so the caller
 * must check the signals.
 */
export function delay(
  clock: Clock,
  delayMs: number,
  ...signals: (AbortSignal | undefined)[]
): Promise<void> {
  return new Promise((resolve) => {
    if (signals.some((signal) => signal?.aborted)) return resolve();
    const done = () => {
      timer.cancel();
      for (const signal of signals) stopListening(signal, done);
      resolve();
    };
    // Wait at least 1 ms, as Node's timers do, so that a loop of delays also advances a test clock.
    const timer = clock.setTimer(Math.max(delayMs, 1), done);
    for (const signal of signals) if (signal) listenForAbort(signal, done);
  });
}

/**
 * Settles as `work` does, or resolves to undefined after `limitMs`. In that case `work` keeps
 * running, and its rejection is ignored.
 */
export async function waitAtMost<Result>(
  clock: Clock,
  limitMs: number,
  work: Promise<Result>,
): Promise<Result | undefined> {
  const waiting = new AbortController();
  const late = delay(clock, limitMs, waiting.signal).then(() => undefined);
  return Promise.race([work, late]).finally(() => waiting.abort());
}

const slices = 4;

/**
 * Resolves to true as soon as `work` settles, or to false after `limitMs`. Node runs overdue timers
 * before it reads from sockets, so a single timer could overtake an answer that arrived while the
 * event loop was blocked. The wait is therefore split into slices, and a block uses up only one.
 */
export async function settlesWithin(
  clock: Clock,
  limitMs: number,
  work: Promise<unknown>,
): Promise<boolean> {
  const settled = work.then(
    () => true,
    () => true,
  );
  for (let slice = 0; slice < slices; slice++) {
    if (await waitAtMost(clock, limitMs / slices, settled)) return true;
  }
  return false;
}
