// A stream of server-sent events to one browser tab. `send` applies backpressure, so a slow reader
// delays only its own watch. A periodic comment line keeps proxies from closing an idle connection.

import { once } from "node:events";
import { PassThrough } from "node:stream";

const keepAliveMs = 15_000;

export class EventStream {
  readonly body = new PassThrough({ highWaterMark: 256 * 1024 });
  /** Aborts when the client disconnects. */
  readonly closed: AbortSignal;
  readonly #keepAlive: NodeJS.Timeout;

  constructor() {
    const controller = new AbortController();
    this.closed = controller.signal;
    this.#keepAlive = setInterval(() => this.body.write(":\n\n"), keepAliveMs).unref();
    this.body.on("error", () => {});
    this.body.once("close", () => {
      clearInterval(this.#keepAlive);
      controller.abort();
    });
    // Send a comment immediately so that the browser reports the connection as open.
    this.body.write(":\n\n");
  }

  async send(event: string, data: object): Promise<void> {
    if (this.body.destroyed) return;
    if (this.body.write(`event: ${event}\ndata: ${JSON.stringify(data)}\n\n`)) return;
    // The wait rejects if the client disconnects. The sender learns of that through `closed`.
    await once(this.body, "drain", { signal: this.closed }).catch(() => {});
  }

  end(): void {
    clearInterval(this.#keepAlive);
    this.body.end();
  }
}
