// Feeds a call's messages into a Node stream, on the client or the server. It requests one message
// at a time, so that asynchronous interceptors cannot reorder them. It requests the next message
// immediately unless the stream's buffer is full.

import type { Readable } from "node:stream";
import { afterPromises } from "./after-promises.ts";

export class StreamFeeder {
  readonly #stream: Readable;
  readonly #call: { startRead(): void };
  #isReadRequested = false;
  #isWaiting = false;

  constructor(stream: Readable, call: { startRead(): void }) {
    this.#stream = stream;
    this.#call = call;
    stream._read = () => this.#request();
  }

  /** Requests the next message after pending promise jobs have run. */
  requestLater(): void {
    this.#isWaiting = true;
    afterPromises(() => {
      this.#isWaiting = false;
      this.#request();
    });
  }

  push(message: unknown): void {
    const stream = this.#stream;
    this.#isReadRequested = false;
    if (!stream.push(message)) return;
    // A consumer that uses `once("data")` has not added its next listener yet, and would miss the
    // message.
    if (stream.readableFlowing && stream.listenerCount("data") === 0) this.requestLater();
    else this.#request();
  }

  #request(): void {
    if (this.#isReadRequested || this.#isWaiting) return;
    this.#isReadRequested = true;
    this.#call.startRead();
  }
}
