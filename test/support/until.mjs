// The two ways in which test code waits for something that has no event. They need no Vitest, so that
// the benchmarks and the development tools can share the fixtures that use them.
import { setTimeout as sleep } from "node:timers/promises";

/** Only a failing test waits this long, so it is sized for the busiest machine. */
export const patienceMs = 180_000;

/**
 * Resolves to the first truthy result of `condition()`. If the time runs out, the error names `what`,
 * which may be a function that describes the state at that moment.
 */
export async function until(what, condition, timeoutMs = patienceMs) {
  const deadline = performance.now() + timeoutMs;
  for (let attempts = 0; ; attempts++) {
    const result = await condition();
    if (result) return result;
    if (performance.now() > deadline) {
      const description = typeof what === "function" ? await what() : what;
      throw new Error(`Gave up waiting after ${timeoutMs} ms: ${description}`);
    }
    await backOff(attempts, 50);
  }
}

/** Resolves to the first result of `action()` that is no error, or rejects with its last error. */
export async function retry(action, timeoutMs = patienceMs) {
  const deadline = performance.now() + timeoutMs;
  for (let attempts = 0; ; attempts++) {
    try {
      return await action();
    } catch (error) {
      if (performance.now() > deadline) throw error;
    }
    await backOff(attempts + 4, 200);
  }
}

/** A short wait ends promptly, and a long one takes little CPU time from what it waits for. */
function backOff(attempts, maxDelayMs) {
  return sleep(Math.min(2 ** attempts, maxDelayMs));
}
