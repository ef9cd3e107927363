// Runs the attempts of a streaming call. The call can move to another node until the first reply
// arrives.

import { asPossiblyExecuted } from "../transport/calls/call-error.ts";
import type { CallHead, Connection, Socket } from "../transport/transport.ts";
import { ReplayBuffer } from "./replay-buffer.ts";

export class StreamAttempt {
  readonly #requests: ReplayBuffer;

  constructor(requests: AsyncIterable<Uint8Array>) {
    this.#requests = new ReplayBuffer(requests);
  }

  get canRepeat(): boolean {
    return this.#requests.canRepeat;
  }

  /** Stops reading the caller's request stream. */
  close(): void {
    this.#requests.close();
  }

  /**
   * Starts an attempt, and resolves at the first reply or at the end of an empty stream. Also
   * rejects if the caller's request stream throws.
   */
  async open(
    connection: Connection,
    head: CallHead,
    signal: AbortSignal,
    ended: (error?: unknown) => void,
  ): Promise<{ readonly result: AsyncIterable<Uint8Array> }> {
    const socket = connection.open(head, { signal });
    const sending = { isOver: false };
    void this.#send(socket, sending);
    const replies = socket.messages[Symbol.asyncIterator]();
    let first: IteratorResult<Uint8Array>;
    try {
      first = await replies.next();
    } catch (error) {
      sending.isOver = true;
      throw asPossiblyExecuted(this.#requests.failure) ?? error;
    }
    this.#requests.stopBuffering();
    return { result: this.#rest(first, replies, socket, sending, ended) };
  }

  async #send(socket: Socket, state: { readonly isOver: boolean }): Promise<void> {
    try {
      for await (const message of this.#requests.read()) {
        if (state.isOver) return;
        await socket.send(message);
      }
      socket.end();
    } catch {
      // A socket error surfaces through `socket.messages`. An error from the request stream is
      // stored in `failure`, and the call must be cancelled.
      if (this.#requests.failure !== undefined) socket.cancel();
    }
  }

  async *#rest(
    first: IteratorResult<Uint8Array>,
    replies: AsyncIterator<Uint8Array>,
    socket: Socket,
    sending: { isOver: boolean },
    ended: (error?: unknown) => void,
  ): AsyncGenerator<Uint8Array> {
    let hasAll = false;
    try {
      for (let reply = first; !reply.done; reply = await replies.next()) yield reply.value;
      hasAll = true;
      ended();
    } catch (error) {
      const cause = asPossiblyExecuted(this.#requests.failure) ?? error;
      ended(cause);
      throw cause;
    } finally {
      sending.isOver = true;
      ended();
      if (!hasAll) socket.cancel();
    }
  }
}
