// Adapts a middleware-style function to a server interceptor. The function wraps every kind of
// call, and can inspect or change metadata and messages, reject calls and translate errors. It
// applies only to typed methods. Use `ServerInterceptor.begin` to intercept raw methods too.

import { orAborted } from "../../../base/async/abort.ts";
import { markHandled } from "../../../base/async/mark-handled.ts";
import { Kind } from "../../../base/options/option-rules.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { MessageQueue } from "../message-queue.ts";
import { checkArgument } from "../option-kinds.ts";
import type { CallContext, ServerInterceptor } from "../server-types.ts";
import type { MethodInfo } from "../types.ts";
import { abandon, repliesOf } from "./replies.ts";

/** Hooks that observe or transform a call's messages. Each hook returns the message to pass on. */
export interface MessageHooks {
  /** Called with each request before the handler receives it. */
  // biome-ignore lint/suspicious/noExplicitAny: an interceptor sees messages of every type
  request?(message: any): unknown;
  /** Called with each response before it is sent. */
  // biome-ignore lint/suspicious/noExplicitAny: an interceptor sees messages of every type
  response?(message: any): unknown;
}

/**
 * Runs the next interceptor, or the handler if there is none. Resolves when the handler has
 * finished and its streamed responses are queued. For a method with a single response, it resolves
 * with that response. Rejects if the handler throws or the call is cancelled.
 */
export type NextHandler = (hooks?: MessageHooks) => Promise<unknown>;

/**
 * A function that wraps a server call. Throw a StatusError to end the call with that status. For a
 * method with a single response, a return value other than undefined becomes the response, even if
 * `next` was not called.
 */
export type CallInterceptor = (context: CallContext, next: NextHandler) => Promise<unknown>;

/**
 * Creates an interceptor for the server's `interceptors` option from a function that wraps each
 * call.
 */
export function onCall(intercept: CallInterceptor): ServerInterceptor {
  checkArgument("The argument of onCall()", Kind.function, intercept);
  return {
    wrap(method, handler) {
      const streamsRequests = method.kind === "client-stream" || method.kind === "bidi";
      const call = (request: unknown, context: CallContext, hooks: MessageHooks | undefined) =>
        handler(
          hooks?.request ? applyRequestHook(request, hooks, streamsRequests) : request,
          context,
        );
      if (method.kind === "unary" || method.kind === "client-stream") {
        return (request, context) =>
          interceptReply(intercept, method, context, (hooks) => call(request, context, hooks));
      }
      return (request, context) =>
        interceptReplies(intercept, context, (hooks) => call(request, context, hooks));
    },
  };
}

function applyRequestHook(request: unknown, hooks: MessageHooks, isStream: boolean): unknown {
  if (!isStream) return hooks.request?.(request);
  return mapRequests(request as AsyncIterable<unknown>, hooks);
}

async function* mapRequests(requests: AsyncIterable<unknown>, hooks: MessageHooks) {
  for await (const request of requests) yield hooks.request?.(request);
}

async function interceptReply(
  intercept: CallInterceptor,
  method: MethodInfo,
  context: CallContext,
  run: (hooks: MessageHooks | undefined) => unknown,
): Promise<unknown> {
  let reply: unknown;
  const next = async (hooks: MessageHooks | undefined) => {
    reply = await run(hooks);
    if (hooks?.response) reply = hooks.response(reply);
    return reply;
  };
  const returned = await intercept(context, (hooks) => markHandled(next(hooks)));
  const response = returned ?? reply;
  if (response !== undefined) return response;
  const text = `an interceptor of ${method.name} produced no response: call next() or return a message`;
  throw new StatusError(Status.INTERNAL, text);
}

/**
 * Runs the interceptor around a response stream. The handler runs at most a few responses ahead of
 * the reader, so a slow client applies backpressure just as it does without an interceptor.
 */
function interceptReplies(
  intercept: CallInterceptor,
  context: CallContext,
  run: (hooks: MessageHooks | undefined) => unknown,
): AsyncIterable<unknown> {
  const { signal } = context;
  let whenResumed: Promise<void> | undefined;
  let onResumed = (): void => {};
  const replies = new MessageQueue<unknown>({
    pause() {
      whenResumed = new Promise((resolve) => {
        onResumed = resolve;
      });
    },
    resume() {
      whenResumed = undefined;
      onResumed();
    },
    // This happens only when the call is cancelled, which the signal already reports.
    onAbandoned() {},
  });
  const next = async (hooks: MessageHooks | undefined) => {
    const iterator = repliesOf(run(hooks));
    try {
      for (;;) {
        const result = await orAborted(iterator.next(), signal);
        if (result.done) return undefined;
        replies.push(hooks?.response ? hooks.response(result.value) : result.value, 0);
        if (whenResumed !== undefined) await orAborted(whenResumed, signal);
      }
    } catch (error) {
      abandon(iterator);
      throw error;
    }
  };
  Promise.resolve(intercept(context, (hooks) => markHandled(next(hooks)))).then(
    () => replies.finish(),
    (error: unknown) => replies.finish(error),
  );
  return replies;
}
