// Asynchronous contexts (AsyncLocalStorage) for code that users give. Called straight from a socket, timer or queue, a
// handler that enters a context would leave it behind there, for the requests of others that come the same way.

import { AsyncResource } from "node:async_hooks";

const options = { requireManualDestroy: true };

/**
 * Calls `run` with `self` as its `this`, in a context of its own that begins as the current one. What `run` enters is
 * there for all that it starts, and for nobody else. Takes 50 ns; needs no closure.
 */
export function inOwnContext<Self, Args extends unknown[], Result>(
  run: (this: Self, ...args: Args) => Result,
  self: Self,
  ...args: Args
): Result {
  return new AsyncResource("PortalCall", options).runInAsyncScope(run, self, ...args);
}

const rootContext = new AsyncResource("Portal", options);

/**
 * Calls `run` in a context of its own that begins as the one in which this module was loaded: for what outlives the call
 * that happens to begin it, such as a connection that many share.
 */
export function inRootContext<Result>(run: () => Result): Result {
  return rootContext.runInAsyncScope(() => inOwnContext(run, undefined));
}
