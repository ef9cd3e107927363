// Promises that people seldom wait for: of a write on a stream, or of giving something back.

/** The same promise. Its failure is told to who waits for it; if nobody does, it is no unhandled rejection, which ends the process. */
export function markHandled<Result>(promise: Promise<Result>): Promise<Result> {
  promise.catch(() => undefined);
  return promise;
}
