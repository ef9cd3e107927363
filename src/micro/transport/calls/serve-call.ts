// Runs a server's handler for one call, in a context of its own, and says once what became of it.

import { inOwnContext } from "../../../base/async/call-context.ts";
import type { CallFailure, CallHandler, CallHead, Reply } from "../transport.ts";
import { failureOf } from "./call-error.ts";
import { checkHeaders } from "./call-head.ts";
import type { RunningCall } from "./running-calls.ts";
import type { StreamSocket } from "./stream-socket.ts";

/** Never rejects. The reply's headers are checked; when `reply` throws, the call fails. */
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

/** Never rejects. `end` gets a failure, or nothing when the stream has ended well. */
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
