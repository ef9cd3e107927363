// Runs the application's function of an update, during which later calls on its keys are waiting.

import type { Timer } from "../../io/time/clock.ts";
import type { Caller } from "../connection/caller.ts";

/** For each key, its new value, null to delete it, or undefined to leave it as it is. */
export type Changes = readonly (Uint8Array | null | undefined)[];

export type Outcome = { readonly changes: Changes } | { readonly error: unknown };

/** How long a slow or hung function can delay other calls. */
export const maxTurnMs = 1_000;

/**
 * Returns the outcome of `run`, which is a promise only if the function is asynchronous. It calls
 * `release` if the update must give up its turn. That is the case if the function hangs, or if a new
 * call has to wait while the function is suspended. Such a call may be the function's own, and would
 * deadlock. The compare-and-swap still protects the update.
 */
export function runFunction(
  run: () => Changes | Promise<Changes>,
  { clock, order }: Caller,
  release: () => void,
): Outcome | Promise<Outcome> {
  const timers: Timer[] = [];
  // A function that only waits for other promises finishes before this timer.
  const onWait = () => void timers.push(clock.setTimer(0, release));
  const finish = (outcome: Outcome) => {
    order.waitListeners.delete(onWait);
    for (const timer of timers) timer.cancel();
    return outcome;
  };
  const [succeed, fail] = [
    (changes: Changes) => finish({ changes }),
    (error: unknown) => finish({ error }),
  ];
  order.waitListeners.add(onWait);
  try {
    const changes = run();
    if (!(changes instanceof Promise)) return succeed(changes);
    timers.push(clock.setTimer(maxTurnMs, () => order.waitListeners.delete(onWait) && release()));
    return changes.then(succeed, fail);
  } catch (error) {
    return fail(error);
  }
}
