// In grpc-js, promises that are due run between any two events of a call, and programs lean on that: NestJS subscribes to
// the requests some promises after its handler began, others await one event before they listen for the next. Here one read
// of the socket brings all events at once, so the layer steps back where it matters.

const settled = Promise.resolve();

/** Unlike setImmediate it stays in this turn, so that what many calls write still leaves together. */
export function afterPromises(run: () => void): void {
  void settled.then(() => process.nextTick(run));
}
