// Calls what a user has given to be told of something. It is called from the middle of work that others share: when it
// fails, now or later, that is a warning of the process and nobody else's harm.

export function tell<Args extends unknown[]>(
  callback: ((...args: Args) => unknown) | undefined,
  ...args: Args
): void {
  if (callback === undefined) return;
  try {
    const told = callback(...args);
    if (told instanceof Promise) told.catch(warn);
  } catch (error) {
    warn(error);
  }
}

/** For who has to do more about it. */
export function warn(error: unknown): void {
  process.emitWarning(error instanceof Error ? error : String(error));
}
