// Calls what a user has given to be told of something. It is called from the middle of work that others share: when it
// fails, now or later, that is a warning of the process and nobody else's harm.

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

/** For who has to do more about it. */
export function emitAsWarning(error: unknown): void {
  process.emitWarning(error instanceof Error ? error : String(error));
}
