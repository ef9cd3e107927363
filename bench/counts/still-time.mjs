// Lets a process's time stand still, so that a slow machine does the same work as a fast one.
/** A request may wait for a timer as short as this, which therefore fires and advances the clock. */
const maxAwaitedMs = 20;
/**
 * The clock jumps by this much when it stops, so that a count begins in a new interval of the load
 * report. The work of finding hot keys would otherwise depend on the previous workloads.
 */
const jumpMs = 5_000;

/** Replaces the monotonic clock and the timers. It must precede the code that uses them. */
export function controlTime() {
  const { setTimeout, setInterval } = globalThis;
  const realNow = performance.now.bind(performance);
  const now = () => realNow() + skippedMs;
  let skippedMs = 0;
  let stillMs;
  performance.now = () => stillMs ?? now();
  globalThis.setTimeout = (callback, delayMs = 1, ...args) => {
    const dueMs = performance.now() + Math.max(1, delayMs);
    const timer = setTimeout(() => {
      if (stillMs !== undefined && delayMs > maxAwaitedMs) return void timer.refresh();
      stillMs &&= Math.max(stillMs, Math.ceil(dueMs));
      callback(...args);
    }, delayMs);
    return timer;
  };
  globalThis.setInterval = (callback, delayMs) =>
    setInterval(() => stillMs === undefined && callback(), delayMs);
  return {
    stop() {
      skippedMs += jumpMs;
      stillMs = Math.ceil(now());
    },
    resume() {
      stillMs = undefined;
    },
  };
}
