// Fills a Node stream with the messages of a call, on either end. It asks for one message at a time, so that interceptors
// that wait can not change their order, and for the next at once while the stream has room.

import type { Readable } from "node:stream";
import { afterPromises } from "./after-promises.ts";

export class Inflow {
  readonly #stream: Readable;
  readonly #call: { startRead(): void };
  #hasAsked = false;
  #isWaiting = false;

  constructor(stream: Readable, call: { startRead(): void }) {
    this.#stream = stream;
    this.#call = call;
    stream._read = () => this.#ask();
  }

  /** Asks no sooner than after the promises that are due. */
  askLater(): void {
    this.#isWaiting = true;
    afterPromises(() => {
      this.#isWaiting = false;
      this.#ask();
    });
  }

  push(message: unknown): void {
    const stream = this.#stream;
    this.#hasAsked = false;
    if (!stream.push(message)) return;
    // Who listens `once` would miss the next one.
    if (stream.readableFlowing && stream.listenerCount("data") === 0) this.askLater();
    else this.#ask();
  }

  #ask(): void {
    if (this.#hasAsked || this.#isWaiting) return;
    this.#hasAsked = true;
    this.#call.startRead();
  }
}
