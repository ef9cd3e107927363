// Listens for, waits on and combines abort signals.
//
// One signal may cancel a whole burst of calls. Node takes quadratic time to add that many listeners,
// and warns at more than ten. All of Portal's listeners on a signal therefore share one of Node's.

import { LightAbortController } from "./light-abort.ts";

interface SharedListener {
  readonly listeners: Set<() => void>;
  readonly onAbort: () => void;
}

const sharedListeners = new WeakMap<AbortSignal, SharedListener>();

/** Calls `listener` once when `signal` aborts, unless the caller calls `stopListening` first. */
export function listenForAbort(signal: AbortSignal, listener: () => void): void {
  if (signal instanceof LightAbortController) return signal.addEventListener("abort", listener);
  const { listeners, onAbort } = sharedListeners.get(signal) ?? shareListener(signal);
  if (listeners.size === 0) signal.addEventListener("abort", onAbort, { once: true });
  listeners.add(listener);
}

export function stopListening(signal: AbortSignal | undefined, listener: () => void): void {
  if (signal instanceof LightAbortController) return signal.removeEventListener("abort", listener);
  const shared = signal && sharedListeners.get(signal);
  if (shared?.listeners.delete(listener) && shared.listeners.size === 0)
    signal?.removeEventListener("abort", shared.onAbort);
}

function shareListener(signal: AbortSignal): SharedListener {
  const listeners = new Set<() => void>();
  const onAbort = () => {
    for (const listener of [...listeners]) if (listeners.delete(listener)) listener();
  };
  const shared = { listeners, onAbort };
  sharedListeners.set(signal, shared);
  return shared;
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
    work.then(resolve, reject).finally(() => stopListening(signal, abort));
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
      for (const signal of sources) stopListening(signal, forwardAbort);
    },
  };
}
