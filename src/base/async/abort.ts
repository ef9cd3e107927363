// Listens for, waits on and combines abort signals without triggering Node's leak warning. Node
// warns at more than ten listeners, but one signal may legitimately cancel many calls.

import { setMaxListeners } from "node:events";

/**
 * Calls `listener` once when `signal` aborts. The caller removes it with `removeEventListener` when
 * it is no longer needed.
 */
export function listenForAbort(signal: AbortSignal, listener: () => void): void {
  setMaxListeners(0, signal);
  signal.addEventListener("abort", listener, { once: true });
}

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

/**
 * Returns a signal that aborts with the reason of the first source to abort. `dispose` detaches it
 * from the sources, so unlike with `AbortSignal.any`, a long-lived source does not retain the call.
 */
export function anySignal(signals: readonly (AbortSignal | undefined)[]): {
  readonly signal: AbortSignal;
  dispose(): void;
} {
  const controller = new AbortController();
  const sources = signals.filter((signal): signal is AbortSignal => Boolean(signal));
  const forwardAbort = () => {
    const first = sources.find(({ aborted }) => aborted);
    if (first) controller.abort(first.reason);
  };
  for (const signal of sources) listenForAbort(signal, forwardAbort);
  forwardAbort();
  return {
    signal: controller.signal,
    dispose: () => {
      for (const signal of sources) signal.removeEventListener("abort", forwardAbort);
    },
  };
}
