// How a handler hears that nobody waits for its answer any more. The end comes from a socket or timer that many calls share,
// while what listens for it belongs to one of them.

import { AsyncResource } from "node:async_hooks";

type Listener = (event: Event) => void;

/** An AbortController for one call: see `bindListeners`. */
export function callAbortController(): AbortController {
  const controller = new AbortController();
  bindListeners(controller.signal);
  return controller;
}

/** Each listener of the signal runs in the asynchronous context in which it was added. Returns the signal. */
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
