// A search whose tests run concurrently, so that a slow test does not delay a match that is already
// known.

/**
 * Resolves to the item whose test is the first to return true, or to undefined if none does. A test
 * that rejects counts as false.
 */
export function firstMatch<Item>(
  items: readonly Item[],
  matches: (item: Item) => Promise<boolean>,
): Promise<Item | undefined> {
  const tests = items.map(async (item) => ((await matches(item)) ? item : Promise.reject()));
  return Promise.any(tests).catch(() => undefined);
}
