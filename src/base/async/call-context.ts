// Isolates the asynchronous context (AsyncLocalStorage) of user code. If a handler were called
// directly from a socket, timer or queue, a context that it entered would stay attached there and
// leak into later requests.

import { AsyncResource } from "node:async_hooks";

const options = { requireManualDestroy: true };

class Context extends AsyncResource {
  /** Jest reports a resource as an open handle unless it has this method. */
  hasRef(): boolean {
    return false;
  }
}

/**
 * Calls `run` with `self` as `this`, in a new context that starts as a copy of the current one. A
 * context that `run` enters is visible only to the work that `run` starts. Takes 50 ns and needs no
 * closure.
 */
export function inOwnContext<Self, Args extends unknown[], Result>(
  run: (this: Self, ...args: Args) => Result,
  self: Self,
  ...args: Args
): Result {
  return new Context("PortalCall", options).runInAsyncScope(run, self, ...args);
}

/** Returns a function that calls `run` in a copy of the current context. */
export function captureContext(): <Result>(run: () => Result) => Result {
  const context = new Context("PortalCall", options);
  return (run) => context.runInAsyncScope(run);
}

const rootContext = new Context("Portal", options);

/**
 * Calls `run` in a copy of the context in which this module was loaded. Use it for resources that
 * outlive the call that creates them, such as a shared connection.
 */
export function inRootContext<Result>(run: () => Result): Result {
  return rootContext.runInAsyncScope(() => inOwnContext(run, undefined));
}
