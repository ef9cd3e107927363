// Runs the application's function of an update, during which later calls on its keys are waiting.
//
// One of those calls may be the function's own, which would deadlock. Only AsyncLocalStorage could
// tell, and it slows every promise of the process before Node.js 24. The update therefore lets reads
// pass, and keeps later writes waiting for a limited time. After that they go first, and the
// compare-and-swap still protects the update.

import type { CallOrder } from "../connection/call-order.ts";

/** For each key, its new value, null to delete it, or undefined to leave it as it is. */
export type Changes = readonly (Uint8Array | null | undefined)[];

export type Outcome = { readonly changes: Changes } | { readonly error: unknown };

/** How long a slow or hung function can delay other calls. */
export const maxTurnMs = 3_000;

/**
 * Returns the outcome of `run`, which is a promise only if the function is asynchronous. It calls
 * `onOwnWait` if the function makes a call that has to wait, before its first `await`.
 */
export function runFunction(
  run: () => Changes | Promise<Changes>,
  order: CallOrder,
  onOwnWait: () => void,
): Outcome | Promise<Outcome> {
  order.onWait = onOwnWait;
  try {
    const changes = run();
    if (!(changes instanceof Promise)) return { changes };
    return changes.then(
      (changes) => ({ changes }),
      (error: unknown) => ({ error }),
    );
  } catch (error) {
    return { error };
  } finally {
    order.onWait = undefined;
  }
}
