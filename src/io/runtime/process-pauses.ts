// Reports the periods in which this process could not handle events, without waking it up to look.
//
// Node's `monitorEventLoopDelay` needs a timer every few milliseconds, which would multiply the CPU
// time of an idle member. libuv already counts the turns of the loop and the time that it has waited
// for events. Two readings of those counters show whether the turns between them were long.

import { PerformanceObserver, performance } from "node:perf_hooks";

export type PauseListener = (startedAgoMs: number, tookMs: number) => void;

/** The counters of the event loop. Bun and Deno lack them. */
interface LoopCounters {
  readonly idleTime?: number;
  readonly uvMetricsInfo?: { readonly loopCount: number };
}

/** Shorter turns let requests through, as those of time-sliced work do. */
const minTurnMs = 1;

/**
 * Returns a function that the caller invokes with the time whenever it has work. If long turns took
 * most of the time since the previous call, `onBlocked` receives their duration.
 */
export function eventLoopProbe(
  onBlocked: PauseListener,
  counters: LoopCounters | undefined = performance.nodeTiming,
): (nowMs: number) => void {
  let [probedMs, idleMs, turns] = [Number.NEGATIVE_INFINITY, 0, 0];
  return (nowMs) => {
    const elapsedMs = nowMs - probedMs;
    if (elapsedMs < minTurnMs) return;
    const newIdleMs = counters?.idleTime ?? Number.NaN;
    const newTurns = counters?.uvMetricsInfo?.loopCount ?? Number.NaN;
    const busyMs = elapsedMs - (newIdleMs - idleMs);
    if (busyMs > elapsedMs / 2 && busyMs >= minTurnMs * (newTurns - turns))
      onBlocked(busyMs, busyMs);
    probedMs = nowMs;
    idleMs = newIdleMs;
    turns = newTurns;
  };
}

/** Reports each garbage collection about two turns of the event loop after it, until `signal` aborts. */
export function observeCollections(onPause: PauseListener, signal: AbortSignal): void {
  const observer = new PerformanceObserver((list) => {
    for (const { startTime, duration } of list.getEntries())
      onPause(performance.now() - startTime, duration);
  });
  observer.observe({ entryTypes: ["gc"] });
  signal.addEventListener("abort", () => observer.disconnect());
}
