// Releases several resources, so that a failure to close one does not leak the others.

/** Runs every step in order, and then rejects with the first error, if there was one. */
export async function closeAll(...steps: readonly (() => unknown)[]): Promise<void> {
  const errors: unknown[] = [];
  for (const step of steps) {
    try {
      await step();
    } catch (error) {
      errors.push(error);
    }
  }
  if (errors.length > 0) throw errors[0];
}

/** Runs every step after a failure, and then rejects with `error`, which is the original cause. */
export async function closeAndThrow(
  error: unknown,
  ...steps: readonly (() => unknown)[]
): Promise<never> {
  await closeAll(...steps).catch(() => {});
  throw error;
}
