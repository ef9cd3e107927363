// Defers a callback until pending promise jobs have run.
//
// In grpc-js, promise jobs run between any two events of a call, and applications depend on that.
// NestJS subscribes to the requests a few promises after its handler starts, and other code awaits
// one event before it listens for the next. In Portal one socket read can deliver all events at
// once, so this layer yields where the order matters.

const settled = Promise.resolve();

/**
 * Calls `run` after pending promise jobs. Unlike setImmediate, it stays in the current event loop
 * turn, so the writes of many calls are still batched.
 */
export function afterPromises(run: () => void): void {
  void settled.then(() => process.nextTick(run));
}
