// Interceptors in the form that most are written in: one function around each call, whatever its kind. It sees and
// changes metadata and messages, refuses calls, turns one error into another. For typed methods; those registered on
// bytes have `ServerInterceptor.begin`.

import { markHandled } from "../../../base/async/mark-handled.ts";
import { orAborted } from "../../../base/async/or-aborted.ts";
import { Kind } from "../../../base/options/option-rules.ts";
import { Status, StatusError } from "../../../base/status.ts";
import { MessageQueue } from "../message-queue.ts";
import { checkArgument } from "../option-kinds.ts";
import type { CallContext, MethodInfo, ServerInterceptor } from "../types.ts";
import { abandon, repliesOf } from "./replies.ts";

/** What is done with the messages of a call; each function returns the message that goes on. */
export interface MessageHooks {
  // biome-ignore lint/suspicious/noExplicitAny: an interceptor sees messages of every type
  request?(message: any): unknown;
  // biome-ignore lint/suspicious/noExplicitAny: an interceptor sees messages of every type
  response?(message: any): unknown;
}

/**
 * Runs the next interceptor, at last the handler. Resolves when the handler is done and its replies are on their way;
 * resolves to the reply where there is one. Rejects with what the handler threw, or when the call was cancelled.
 */
export type NextHandler = (hooks?: MessageHooks) => Promise<unknown>;

/**
 * Throw a StatusError to end the call with that status. What is returned, unless it is undefined, is the reply of a method
 * with one reply: also without having called `next`.
 */
export type CallInterceptor = (context: CallContext, next: NextHandler) => Promise<unknown>;

/** For `interceptors` of the server. */
export function onCall(intercept: CallInterceptor): ServerInterceptor {
  checkArgument("What onCall() is given", Kind.function, intercept);
  return {
    wrap(method, handler) {
      const streamsRequests = method.kind === "client-stream" || method.kind === "bidi";
      const call = (request: unknown, context: CallContext, hooks: MessageHooks | undefined) =>
        handler(hooks?.request ? changed(request, hooks, streamsRequests) : request, context);
      if (method.kind === "unary" || method.kind === "client-stream") {
        return (request, context) =>
          interceptReply(intercept, method, context, (hooks) => call(request, context, hooks));
      }
      return (request, context) =>
        interceptReplies(intercept, context, (hooks) => call(request, context, hooks));
    },
  };
}

function changed(request: unknown, hooks: MessageHooks, isStream: boolean): unknown {
  if (!isStream) return hooks.request?.(request);
  return changeAll(request as AsyncIterable<unknown>, hooks);
}

async function* changeAll(requests: AsyncIterable<unknown>, hooks: MessageHooks) {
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
  const given = await intercept(context, (hooks) => markHandled(next(hooks)));
  const answer = given ?? reply;
  if (answer !== undefined) return answer;
  const text = `an interceptor of ${method.name} gave no reply: call next() or return a message`;
  throw new StatusError(Status.INTERNAL, text);
}

/**
 * The replies of a stream, with the interceptor around them. It runs beside the reader, a few replies ahead at most: so a
 * slow client slows the handler, as without an interceptor.
 */
function interceptReplies(
  intercept: CallInterceptor,
  context: CallContext,
  run: (hooks: MessageHooks | undefined) => unknown,
): AsyncIterable<unknown> {
  const { signal } = context;
  let whenWanted: Promise<void> | undefined;
  let onWanted = (): void => {};
  const replies = new MessageQueue<unknown>({
    pause() {
      whenWanted = new Promise((resolve) => {
        onWanted = resolve;
      });
    },
    resume() {
      whenWanted = undefined;
      onWanted();
    },
    // The call was cancelled, which the signal says as well.
    onAbandoned() {},
  });
  const next = async (hooks: MessageHooks | undefined) => {
    const iterator = repliesOf(run(hooks));
    try {
      for (;;) {
        const result = await orAborted(iterator.next(), signal);
        if (result.done) return undefined;
        replies.push(hooks?.response ? hooks.response(result.value) : result.value, 0);
        if (whenWanted !== undefined) await orAborted(whenWanted, signal);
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
