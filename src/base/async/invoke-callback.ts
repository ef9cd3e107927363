// Invokes a user callback. If it throws or rejects, a process warning is emitted instead of
// propagating the error. Callbacks run in the middle of work that other callers share, and must not
// be able to break it.

export function invokeCallback<Args extends unknown[]>(
  callback: ((...args: Args) => unknown) | undefined,
  ...args: Args
): void {
  if (callback === undefined) return;
  try {
    const result = callback(...args);
    if (result instanceof Promise) result.catch(emitAsWarning);
  } catch (error) {
    emitAsWarning(error);
  }
}

/** Emits `error` as a process warning, for callers that catch a callback's error themselves. */
export function emitAsWarning(error: unknown): void {
  process.emitWarning(error instanceof Error ? error : String(error));
}
