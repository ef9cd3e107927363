// Turns the result of a response-streaming handler into an async iterator. The result is usually an
// async generator, but it can be any iterable that `for await` accepts, or a promise of one.

import { isPromise } from "../typed-messages.ts";

export function repliesOf(result: unknown): AsyncIterator<unknown> {
  const replies = result as Partial<AsyncIterable<unknown>> | undefined;
  return replies?.[Symbol.asyncIterator]?.() ?? unwrapped(result);
}

async function* unwrapped(result: unknown): AsyncGenerator<unknown> {
  const replies = isPromise(result) ? await result : result;
  const isObject = typeof replies === "object" && replies !== null;
  if (!isObject || !(Symbol.asyncIterator in replies || Symbol.iterator in replies)) {
    throw new TypeError(
      "The method returns a stream: write its handler as `async *name()` and yield the responses",
    );
  }
  yield* replies as AsyncIterable<unknown>;
}

/**
 * Closes the iterator so that the handler can clean up. This does not wait, because a generator
 * that is stuck in an `await` would never finish.
 */
export function abandon(replies: AsyncIterator<unknown>): void {
  // The call has ended, so a cleanup failure cannot be reported to the client.
  new Promise((resolve) => resolve(replies.return?.())).catch(() => undefined);
}
