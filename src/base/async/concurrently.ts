// Runs an asynchronous task for several items of a list at once.

/**
 * Starts the tasks in order and returns their results in that order. After a failure it starts no
 * more, waits for the running ones, and rejects with the first error.
 */
export async function mapConcurrently<Item, Result>(
  items: readonly Item[],
  maxRunning: number,
  task: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results = new Array<Result>(items.length);
  const errors: unknown[] = [];
  let next = 0;
  const work = async () => {
    while (next < items.length && errors.length === 0) {
      const index = next++;
      await task(items[index] as Item).then(
        (result) => (results[index] = result),
        (error) => errors.push(error),
      );
    }
  };
  await Promise.all(Array.from({ length: maxRunning }, work));
  if (errors.length > 0) throw errors[0];
  return results;
}

/**
 * Resolves to the item whose test is the first to return true, or to undefined if none does. A test
 * that rejects counts as false. A slow test does not delay a match that is already known.
 */
export function firstMatch<Item>(
  items: readonly Item[],
  matches: (item: Item) => Promise<boolean>,
): Promise<Item | undefined> {
  const tests = items.map(async (item) => ((await matches(item)) ? item : Promise.reject()));
  return Promise.any(tests).catch(() => undefined);
}
