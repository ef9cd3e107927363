// What a handler with a stream of replies has returned, as something to take them from. Mostly it is an async generator;
// whatever else `for await` takes does too, and a promise of it.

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
      "The method has a stream of replies: write its handler as `async *name()`, and yield them",
    );
  }
  yield* replies as AsyncIterable<unknown>;
}

/** Lets the handler clean up. Not waited for: a generator that hangs in its own wait would never be done. */
export function abandon(replies: AsyncIterator<unknown>): void {
  // The call is over, so its caller can not be told of a failure.
  new Promise((resolve) => resolve(replies.return?.())).catch(() => undefined);
}
