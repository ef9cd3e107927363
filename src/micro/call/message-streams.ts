// Async iterables of messages, on their way through a call.

import { AsyncResource } from "node:async_hooks";
import { typeName } from "../../base/encoding/to-bytes.ts";
import { mistake } from "../mistakes.ts";
import { type Call, runWithin } from "./call.ts";
import { abortReason } from "./call-time.ts";

export async function* mapEach<From, To>(
  messages: AsyncIterable<From>,
  map: (message: From) => To | Promise<To>,
): AsyncGenerator<To> {
  for await (const message of messages) yield await map(message);
}

/** `messages`, with each step of producing them as part of `call`. */
export function iterateWithin<Message>(
  call: Call,
  messages: AsyncIterable<Message>,
): AsyncIterable<Message> {
  return runWithin(call, () => iterateHere(messages));
}

/** `messages`, with each step of producing them in the context of who calls this, whoever reads them. */
export function iterateHere<Message>(messages: AsyncIterable<Message>): AsyncIterable<Message> {
  if (!(Symbol.asyncIterator in Object(messages) || Symbol.iterator in Object(messages))) {
    const advice = "give an array or an async iterable, such as what an async function* returns";
    throw mistake(`Cannot stream ${typeName(messages)}: ${advice}`);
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

/** Programs without types also give arrays. */
function iteratorOf<Message>(messages: AsyncIterable<Message>): AsyncIterator<Message> {
  return messages[Symbol.asyncIterator]?.() ?? mapEach(messages, (message) => message);
}

/**
 * `messages` until `signal` aborts; then it throws the signal's StatusError, also when the producer is in the middle of a wait of its
 * own: it is told to end, and not waited for.
 */
export function untilAborted<Message>(
  messages: AsyncIterable<Message>,
  signal: AbortSignal,
): AsyncIterable<Message> {
  return {
    [Symbol.asyncIterator]() {
      const iterator = messages[Symbol.asyncIterator]();
      return {
        next: () =>
          new Promise((resolve, reject) => {
            const onAbort = () => {
              // The call has its error already.
              iterator.return?.()?.catch(() => undefined);
              reject(abortReason(signal));
            };
            if (signal.aborted) return onAbort();
            signal.addEventListener("abort", onAbort, { once: true });
            const settled = () => signal.removeEventListener("abort", onAbort);
            iterator.next().finally(settled).then(resolve, reject);
          }),
        return: async () => {
          await iterator.return?.();
          return { done: true, value: undefined };
        },
      };
    },
  };
}
