// Runs the handler of one call in its own async context, and reports the outcome exactly once.

import { inOwnContext } from "../../../base/async/call-context.ts";
import type { CallFailure, CallHandler, CallHead, Reply } from "../transport.ts";
import { failureOf } from "./call-error.ts";
import { checkHeaders } from "./call-head.ts";
import type { RunningCall } from "./running-calls.ts";
import type { StreamSocket } from "./stream-socket.ts";

/**
 * Serves a unary call. It never rejects. The call fails if the reply's headers are invalid or
 * `answer.reply` throws.
 */
export async function serveUnary(
  handler: CallHandler,
  head: CallHead,
  body: Uint8Array,
  running: RunningCall,
  answer: { reply(reply: Reply): void; fail(failure: CallFailure): void },
): Promise<void> {
  try {
    const reply = await inOwnContext(handler.call, handler, head, body, running.context);
    checkHeaders(reply.headers);
    answer.reply(reply);
  } catch (error) {
    answer.fail(failureOf(error));
  }
  running.finish();
}

/**
 * Serves a streaming call. It never rejects. `end` receives the failure, or undefined on success.
 */
export async function serveStream(
  handler: CallHandler,
  head: CallHead,
  socket: StreamSocket,
  running: RunningCall,
  end: (failure: CallFailure | undefined) => void,
): Promise<void> {
  try {
    await inOwnContext(handler.open, handler, head, socket, running.context);
    end(undefined);
  } catch (error) {
    end(failureOf(error));
  }
  running.finish();
}
