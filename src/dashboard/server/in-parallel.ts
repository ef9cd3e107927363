// Runs many small requests to the store with bounded concurrency.

const maxConcurrency = 32;

/** Applies `work` to every item and returns the results in the order of the items. */
export async function inParallel<Item, Result>(
  items: readonly Item[],
  work: (item: Item) => Promise<Result>,
): Promise<Result[]> {
  const results: Result[] = [];
  for (let index = 0; index < items.length; index += maxConcurrency) {
    results.push(...(await Promise.all(items.slice(index, index + maxConcurrency).map(work))));
  }
  return results;
}
