// What is wrapped around calls: one shape for clients, servers and subscribers.

import { Status, StatusError, statusName } from "../../base/status.ts";
import { type Call, repliesAreStreamed } from "./call.ts";

/**
 * Does its part before and after `next()`, which resolves to the reply (an async iterable where the server streams). May
 * answer by itself, throw a StatusError to refuse, or call `next` again.
 */
export type Middleware = (call: Call, next: () => Promise<unknown>) => Promise<unknown>;

/** The first of `middleware` is the outermost; `last` does the call itself. */
export function runThrough(
  middleware: readonly Middleware[],
  call: Call,
  last: () => Promise<unknown>,
): Promise<unknown> {
  const from = async (at: number): Promise<unknown> => {
    const layer = middleware[at];
    return layer === undefined ? last() : layer(call, () => from(at + 1));
  };
  return from(0);
}

/**
 * `next()`, with `onEnd` called once when the call has ended: with its reply, its last message, or its error. For middleware that
 * measures or counts.
 */
export async function untilEnded(
  call: Call,
  next: () => Promise<unknown>,
  onEnd: (error: unknown) => void,
): Promise<unknown> {
  let reply: unknown;
  try {
    reply = await next();
  } catch (error) {
    onEnd(error);
    throw error;
  }
  if (repliesAreStreamed(call.kind)) return tellEnd(reply as AsyncIterable<unknown>, onEnd);
  onEnd(undefined);
  return reply;
}

async function* tellEnd(messages: AsyncIterable<unknown>, onEnd: (error: unknown) => void) {
  let failure: unknown;
  try {
    yield* messages;
  } catch (error) {
    failure = error;
    throw error;
  } finally {
    onEnd(failure);
  }
}

/** "OK", "NOT_FOUND" ... for what `untilEnded` tells. */
export function codeNameOf(error: unknown): string {
  if (error === undefined) return "OK";
  return statusName(error instanceof StatusError ? error.code : Status.INTERNAL);
}
