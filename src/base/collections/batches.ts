// Splits a sequence into batches that each fit in one transaction or request.

export interface BatchLimits<Item> {
  readonly maxItems: number;
  /** Maximum sum of `sizeOf` over a batch. An item that exceeds it gets a batch of its own. */
  readonly maxBytes: number;
  readonly sizeOf: (item: Item) => number;
  /** If set, no batch has two items with the same key. */
  readonly keyOf?: (item: Item) => string;
}

/**
 * Yields consecutive, non-empty batches, and reads one item ahead. If `items` fails, the incomplete
 * batch is dropped.
 */
export async function* batchesOf<Item>(
  items: Iterable<Item> | AsyncIterable<Item>,
  { maxItems, maxBytes, sizeOf, keyOf }: BatchLimits<NoInfer<Item>>,
): AsyncGenerator<Item[], void> {
  let batch: Item[] = [];
  let bytes = 0;
  const keys = new Set<string | undefined>();
  for await (const item of items) {
    const size = sizeOf(item);
    const key = keyOf?.(item);
    const fits = batch.length < maxItems && bytes + size <= maxBytes && !keys.has(key);
    if (!fits && batch.length > 0) {
      yield batch;
      [batch, bytes] = [[], 0];
      keys.clear();
    }
    batch.push(item);
    bytes += size;
    if (key !== undefined) keys.add(key);
  }
  if (batch.length > 0) yield batch;
}
