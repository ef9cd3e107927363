// Fills a Node stream with the messages of a call, on either end. It asks for one message at a time, so that interceptors
// that wait can not change their order, and for the next at once while the stream has room.

import type { Readable } from "node:stream";

export class Inflow {
  readonly #stream: Readable;
  readonly #call: { startRead(): void };
  #hasAsked = false;

  constructor(stream: Readable, call: { startRead(): void }) {
    this.#stream = stream;
    this.#call = call;
    stream._read = () => this.ask();
  }

  ask(): void {
    if (this.#hasAsked) return;
    this.#hasAsked = true;
    this.#call.startRead();
  }

  push(message: unknown): void {
    this.#hasAsked = false;
    if (this.#stream.push(message)) this.ask();
  }
}
