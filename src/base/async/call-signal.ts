// Abort signals that notify a handler that its call has been cancelled. The abort comes from a
// socket or timer that many calls share, so each listener is bound to the asynchronous context of
// its own call.

import { AsyncResource } from "node:async_hooks";

type Listener = (event: Event) => void;

/** Creates an AbortController for one call, with `bindListeners` applied to its signal. */
export function callAbortController(): AbortController {
  const controller = new AbortController();
  bindListeners(controller.signal);
  return controller;
}

/**
 * Patches `signal` so that each listener runs in the asynchronous context in which it was added.
 * Returns the same signal.
 */
export function bindListeners(signal: AbortSignal): AbortSignal {
  const add = signal.addEventListener;
  const remove = signal.removeEventListener;
  const bound = new WeakMap<object, Listener>();
  const boundTo = (listener: unknown): Listener => {
    if (typeof listener !== "function") return listener as Listener;
    const known = bound.get(listener);
    if (known !== undefined) return known;
    const context = new AsyncResource("PortalCall", { requireManualDestroy: true });
    const inContext = (event: Event) =>
      context.runInAsyncScope(listener as Listener, signal, event);
    bound.set(listener, inContext);
    return inContext;
  };
  signal.addEventListener = (type: string, listener: unknown, options?: object) =>
    add.call(signal, type, boundTo(listener), options);
  signal.removeEventListener = (type: string, listener: unknown, options?: object) =>
    remove.call(signal, type, boundTo(listener), options);
  return signal;
}
