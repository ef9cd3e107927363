// Polls for a condition. Suites run concurrently and any step may be delayed, so fixed sleeps would
// be unreliable.
import { setTimeout as sleep } from "node:timers/promises";

const timeoutMs = 30_000;

/**
 * Resolves once `condition()` returns or resolves to a truthy value. After 30 s, rejects with an
 * error that includes `what`.
 */
export async function until(what, condition) {
  const deadline = performance.now() + timeoutMs;
  while (!(await condition())) {
    if (performance.now() > deadline) throw new Error(`timed out waiting until ${what}`);
    await sleep(25);
  }
}
