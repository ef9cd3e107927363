// Suppresses unhandled rejections for promises that callers often do not await, such as a stream
// write or the release of a resource.

/**
 * Returns the same promise, marked as handled. A caller that awaits it still sees a rejection, but
 * an ignored rejection does not crash the process.
 */
export function markHandled<Result>(promise: Promise<Result>): Promise<Result> {
  promise.catch(() => undefined);
  return promise;
}
