// A search whose tests run concurrently, so that a slow test does not delay a match that is already known.

/** The item whose test is the first to resolve to true, or undefined if none does. A test that rejects is no match. */
export function firstMatch<Item>(
  items: readonly Item[],
  matches: (item: Item) => Promise<boolean>,
): Promise<Item | undefined> {
  const tests = items.map(async (item) => ((await matches(item)) ? item : Promise.reject()));
  return Promise.any(tests).catch(() => undefined);
}
