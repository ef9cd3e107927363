// Limits the bytes of large requests in flight on a connection. HTTP/2 interleaves requests, so the
// server would otherwise have to buffer all of them before any is complete. They queue on the
// client instead, which already holds their bytes. Small requests never wait.

import type { UnaryCall } from "../calls/outgoing-call.ts";

export const largeRequestBytes = 16 * 1024;
/** Maximum total size of unanswered large requests. The last one admitted may exceed it. */
const maxInFlightBytes = 64 * 1024 * 1024;

export class LargeRequestQueue {
  readonly #send: (call: UnaryCall) => void;
  readonly #waiting = new Set<UnaryCall>();
  #inFlightBytes = 0;

  constructor(send: (call: UnaryCall) => void) {
    this.#send = send;
  }

  add(call: UnaryCall): void {
    this.#waiting.add(call);
    call.onEnded = () => {
      if (this.#waiting.delete(call)) return;
      this.#inFlightBytes -= call.body.length;
      // Defer sending, because the session may be in the middle of closing its streams.
      if (this.#waiting.size > 0) queueMicrotask(() => this.#sendNext());
    };
    this.#sendNext();
  }

  #sendNext(): void {
    for (const call of this.#waiting) {
      if (this.#inFlightBytes >= maxInFlightBytes) return;
      this.#waiting.delete(call);
      this.#inFlightBytes += call.body.length;
      this.#send(call);
    }
  }
}
