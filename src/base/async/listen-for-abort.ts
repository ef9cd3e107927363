// One signal may end very many calls at once. Node takes more than ten listeners for a leak and says so.

import { setMaxListeners } from "node:events";

/** Calls `listener` once, when `signal` aborts. Whoever needs it no longer takes it off with `removeEventListener`. */
export function listenForAbort(signal: AbortSignal, listener: () => void): void {
  setMaxListeners(0, signal);
  signal.addEventListener("abort", listener, { once: true });
}
