// Makes the wait for a promise abortable.

import { listenForAbort } from "./listen-for-abort.ts";

/**
 * Settles as `work` does, or rejects with the signal's reason if the signal aborts first. After an
 * abort, the outcome of `work` is ignored, even if it rejects.
 */
export function orAborted<Value>(work: Promise<Value>, signal: AbortSignal): Promise<Value> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal.reason);
    if (signal.aborted) abort();
    else listenForAbort(signal, abort);
    work.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
  });
}

/** Returns true if `error` is what an operation throws because `signal` has aborted. */
export function isCausedByAbort(error: unknown, signal: AbortSignal): boolean {
  if (!signal.aborted) return false;
  return error === signal.reason || (error instanceof Error && error.name === "AbortError");
}
