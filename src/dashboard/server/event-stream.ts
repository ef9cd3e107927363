// Server-sent events to one page, at the page's own pace: `send` resolves when there is room for more, so that whoever
// reads slowly slows down only its own watch. A comment now and then keeps proxies from closing it.

import { once } from "node:events";
import { PassThrough } from "node:stream";

const aliveMs = 15_000;

export class EventStream {
  readonly body = new PassThrough({ highWaterMark: 256 * 1024 });
  /** Aborts when the page has gone. */
  readonly closed: AbortSignal;
  readonly #alive: NodeJS.Timeout;

  constructor() {
    const controller = new AbortController();
    this.closed = controller.signal;
    this.#alive = setInterval(() => this.body.write(":\n\n"), aliveMs).unref();
    this.body.on("error", () => {});
    this.body.once("close", () => {
      clearInterval(this.#alive);
      controller.abort();
    });
    // The page learns that it is connected.
    this.body.write(":\n\n");
  }

  async send(event: string, data: object): Promise<void> {
    if (this.body.destroyed) return;
    if (this.body.write(`event: ${event}\ndata: ${JSON.stringify(data)}\n\n`)) return;
    // It rejects when the page has gone, which `closed` tells the sender.
    await once(this.body, "drain", { signal: this.closed }).catch(() => {});
  }

  end(): void {
    clearInterval(this.#alive);
    this.body.end();
  }
}
