// Helpers for the async iterables that carry the messages of streaming calls.

import { AsyncResource } from "node:async_hooks";
import { typeName } from "../../base/encoding/to-bytes.ts";
import { usageError } from "../usage-error.ts";
import { type Call, runWithin } from "./call.ts";
import { abortReason } from "./call-deadline.ts";

export async function* mapEach<From, To>(
  messages: AsyncIterable<From>,
  map: (message: From) => To | Promise<To>,
): AsyncGenerator<To> {
  for await (const message of messages) yield await map(message);
}

/** Wraps `messages` so that its producer runs with `call` as the current call. */
export function iterateWithin<Message>(
  call: Call,
  messages: AsyncIterable<Message>,
): AsyncIterable<Message> {
  return runWithin(call, () => bindToCurrentContext(messages));
}

/**
 * Wraps `messages` so that its producer runs in the current async context instead of the reader's.
 */
export function bindToCurrentContext<Message>(
  messages: AsyncIterable<Message>,
): AsyncIterable<Message> {
  if (!(Symbol.asyncIterator in Object(messages) || Symbol.iterator in Object(messages))) {
    const advice = "pass an array or an async iterable, such as the result of an async function*";
    throw usageError(`Cannot stream ${typeName(messages)}: ${advice}`);
  }
  const context = new AsyncResource("PortalMessages", { requireManualDestroy: true });
  return {
    [Symbol.asyncIterator]() {
      const iterator = context.runInAsyncScope(iteratorOf<Message>, undefined, messages);
      return {
        next: () => context.runInAsyncScope(iterator.next, iterator),
        return: async () => {
          await context.runInAsyncScope(() => iterator.return?.());
          return { done: true, value: undefined };
        },
      };
    },
  };
}

/** Returns an async iterator. Also accepts arrays, which JavaScript callers pass. */
function iteratorOf<Message>(messages: AsyncIterable<Message>): AsyncIterator<Message> {
  return messages[Symbol.asyncIterator]?.() ?? mapEach(messages, (message) => message);
}

/**
 * Yields `messages` until `signal` aborts, then throws the signal's StatusError. The producer may
 * be blocked at that point, so it is asked to stop but not awaited. `onLateError` receives the errors
 * that it throws afterwards, for example from a `finally` block.
 */
export function untilAborted<Message>(
  messages: AsyncIterable<Message>,
  signal: AbortSignal,
  onLateError: (error: unknown) => void = () => {},
): AsyncIterable<Message> {
  return {
    [Symbol.asyncIterator]() {
      const iterator = messages[Symbol.asyncIterator]();
      return {
        next: () =>
          new Promise((resolve, reject) => {
            let onError: (error: unknown) => void = reject;
            const onAbort = () => {
              onError = onLateError;
              iterator.return?.()?.catch(onLateError);
              reject(abortReason(signal));
            };
            if (signal.aborted) return onAbort();
            signal.addEventListener("abort", onAbort, { once: true });
            const settled = () => signal.removeEventListener("abort", onAbort);
            iterator
              .next()
              .finally(settled)
              .then(resolve, (error) => onError(error));
          }),
        return: async () => {
          await iterator.return?.();
          return { done: true, value: undefined };
        },
      };
    },
  };
}
