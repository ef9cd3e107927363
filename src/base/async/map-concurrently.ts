// Runs a task for each item of a list, with a limit on how many run at once.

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
