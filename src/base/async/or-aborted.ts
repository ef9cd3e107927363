// Waiting that can be given up.

import { listenForAbort } from "./listen-for-abort.ts";

/**
 * Settles as `work` does, or rejects with the signal's reason when that comes first. What then becomes of `work` is
 * ignored, its failure too.
 */
export function orAborted<Value>(work: Promise<Value>, signal: AbortSignal): Promise<Value> {
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal.reason);
    if (signal.aborted) abort();
    else listenForAbort(signal, abort);
    work.then(resolve, reject).finally(() => signal.removeEventListener("abort", abort));
  });
}
