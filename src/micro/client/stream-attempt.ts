// A streaming call at one node after another, until the first reply: then it belongs to that node.

import { asBegun } from "../transport/calls/call-error.ts";
import type { CallHead, Connection, Socket } from "../transport/transport.ts";
import { RepeatableMessages } from "./repeatable-messages.ts";

export class StreamAttempt {
  readonly #requests: RepeatableMessages;

  constructor(requests: AsyncIterable<Uint8Array>) {
    this.#requests = new RepeatableMessages(requests);
  }

  get canRepeat(): boolean {
    return this.#requests.canRepeat;
  }

  /** Nobody wants more of the caller's messages. */
  close(): void {
    this.#requests.close();
  }

  /** Resolves with the first reply, or the end without one. Rejects with the error of the caller's own messages, too. */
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
      throw asBegun(this.#requests.failure) ?? error;
    }
    this.#requests.stopKeeping();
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
      // Of the socket: its messages tell. Of the caller's messages: they are kept, and the call can not go on without.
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
      const cause = asBegun(this.#requests.failure) ?? error;
      ended(cause);
      throw cause;
    } finally {
      sending.isOver = true;
      ended();
      if (!hasAll) socket.cancel();
    }
  }
}
