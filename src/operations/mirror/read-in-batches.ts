// Groups the items of an async iterable into batches of whatever has arrived, so that a slow
// consumer catches up in larger steps.

import { Wakeup } from "../../base/async/wakeup.ts";

/** The number of watch responses that a copy reads ahead of its writes. */
export const maxBatchesAhead = 1_000;

/**
 * Yields batches, reading at most `max` items ahead. The end or error of `items` is passed on after
 * all earlier items.
 */
export async function* readInBatches<Item>(
  items: AsyncIterable<Item>,
  max: number,
): AsyncGenerator<Item[], void> {
  let queue: Item[] = [];
  const reader = new Wakeup();
  const writer = new Wakeup();
  let end: { readonly error?: unknown } | undefined;
  let isClosed = false;
  void (async () => {
    try {
      for await (const item of items) {
        queue.push(item);
        reader.wake();
        if (queue.length >= max) {
          await writer.wait();
        }
        if (isClosed) break;
      }
      end = {};
    } catch (error) {
      end = { error };
    }
    reader.wake();
  })();
  try {
    for (;;) {
      if (queue.length > 0) {
        const all = queue;
        queue = [];
        writer.wake();
        yield all;
      } else if (end !== undefined) {
        if ("error" in end) throw end.error;
        return;
      } else {
        await reader.wait();
      }
    }
  } finally {
    isClosed = true;
    writer.wake();
  }
}
