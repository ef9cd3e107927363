// Runs the attempts of a streaming call. The call can move to another node until the first reply
// arrives.

import { asPossiblyExecuted } from "../transport/calls/call-error.ts";
import type { CallHead, Connection, Socket } from "../transport/transport.ts";
import type { ReplayBuffer } from "./replay-buffer.ts";

/**
 * Starts an attempt, and resolves at the first reply or at the end of an empty stream. Also
 * rejects if the caller's request stream throws.
 */
export async function attemptStream(
  requests: ReplayBuffer,
  connection: Connection,
  head: CallHead,
  signal: AbortSignal,
  ended: (error?: unknown) => void,
): Promise<{ readonly result: AsyncIterable<Uint8Array> }> {
  const socket = connection.open(head, { signal });
  const sending = { isOver: false };
  void sendAll(requests, socket, sending);
  const replies = socket.messages[Symbol.asyncIterator]();
  let first: IteratorResult<Uint8Array>;
  try {
    first = await replies.next();
  } catch (error) {
    sending.isOver = true;
    throw asPossiblyExecuted(requests.failure) ?? error;
  }
  requests.stopBuffering();
  async function* rest(): AsyncGenerator<Uint8Array> {
    let hasAll = false;
    try {
      for (let reply = first; !reply.done; reply = await replies.next()) yield reply.value;
      hasAll = true;
      ended();
    } catch (error) {
      const cause = asPossiblyExecuted(requests.failure) ?? error;
      ended(cause);
      throw cause;
    } finally {
      sending.isOver = true;
      ended();
      if (!hasAll) socket.cancel();
    }
  }
  return { result: rest() };
}

async function sendAll(
  requests: ReplayBuffer,
  socket: Socket,
  state: { readonly isOver: boolean },
): Promise<void> {
  try {
    for await (const message of requests.read()) {
      if (state.isOver) return;
      await socket.send(message);
    }
    socket.end();
  } catch {
    // A socket error surfaces through `socket.messages`. An error from the request stream is
    // stored in `failure`, and the call must be cancelled.
    if (requests.failure !== undefined) socket.cancel();
  }
}
