// The middleware type shared by clients, servers and subscribers, and helpers for running
// middleware.

import { Status, StatusError, statusName } from "../../base/status.ts";
import { type Call, repliesAreStreamed } from "./call.ts";

/**
 * Wraps a call. `next()` resolves to the reply, which is an async iterable if the server streams.
 * Middleware may also return its own reply, reject the call by throwing a StatusError, or call
 * `next` more than once.
 */
export type Middleware = (call: Call, next: () => Promise<unknown>) => Promise<unknown>;

/** Runs `call` through `middleware`, outermost first. `last` performs the call itself. */
export function runMiddleware(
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
 * Calls `next()` and invokes `onEnd` once when the call ends with a reply, the end of its stream or
 * an error. Use it in middleware that measures or counts calls.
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
  if (repliesAreStreamed(call.kind)) return notifyOnEnd(reply as AsyncIterable<unknown>, onEnd);
  onEnd(undefined);
  return reply;
}

async function* notifyOnEnd(messages: AsyncIterable<unknown>, onEnd: (error: unknown) => void) {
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

/**
 * Returns the status name, such as "OK" or "NOT_FOUND", for the value that `untilEnded` passes to
 * `onEnd`.
 */
export function codeNameOf(error: unknown): string {
  if (error === undefined) return "OK";
  return statusName(error instanceof StatusError ? error.code : Status.INTERNAL);
}
