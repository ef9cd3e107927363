// Defines the waits of a forwarded connection, and how long each may last without progress.

const timeoutsMs = {
  instance: Infinity,
  /** The head of the response. A site's `responseTimeoutMs` replaces this limit. */
  response: Infinity,
  /** Exceeds the usual keep-alive timeouts of clients and load balancers, so that they close first. */
  request: 120_000,
  /** After the instance has closed. Node.js and Apache announce five seconds to the client. */
  reuse: 5_000,
  /** The rest of a request. For a head, the time counts from its first byte. */
  rest: 60_000,
  /** The rest of a held body of known length, which then continues as a stream. */
  upload: 60_000,
  /** The rest of a held chunked body, whose client may be waiting for an early response. */
  stream: 3_000,
  probe: 5_000,
  /** Only a client that blocks for this long is worth the copies of reading ahead. */
  slowReader: 500,
  reader: 600_000,
  close: 120_000,
};
/** A stream may neither pause nor end, so its wait also has a limit in total. */
const maxStreamMs = 30_000;

export type Wait = keyof typeof timeoutsMs;

/** Measures a connection's waits by polling, which keeps timers off the path of a request. */
export class WaitTimer {
  #quietMs = 0;
  #exchangeMs = 0;

  noteProgress(): void {
    this.#quietMs = 0;
  }

  noteRequest(): void {
    this.#quietMs = this.#exchangeMs = 0;
  }

  /** Counts one polling interval, and returns whether the wait has timed out. It is never early. */
  tick(stepMs: number, wait: Wait, responseTimeoutMs = timeoutsMs.response): boolean {
    const limitMs = wait === "response" ? responseTimeoutMs : timeoutsMs[wait];
    const isOver =
      this.#quietMs >= limitMs || (wait === "stream" && this.#exchangeMs >= maxStreamMs);
    this.#quietMs = isOver ? 0 : this.#quietMs + stepMs;
    this.#exchangeMs += stepMs;
    return isOver;
  }
}
