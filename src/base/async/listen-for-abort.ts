// Adds abort listeners without triggering Node's leak warning. Node warns at more than ten
// listeners, but one signal may legitimately cancel many calls.

import { setMaxListeners } from "node:events";

/**
 * Calls `listener` once when `signal` aborts. The caller removes it with `removeEventListener` when
 * it is no longer needed.
 */
export function listenForAbort(signal: AbortSignal, listener: () => void): void {
  setMaxListeners(0, signal);
  signal.addEventListener("abort", listener, { once: true });
}
