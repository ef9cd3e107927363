// HTTP/2 sends the requests of a connection side by side, so a server would have to hold all long ones before the first
// is complete. They take turns here instead, where their bytes lie anyway. Short ones never wait.

import type { UnaryCall } from "../calls/outgoing-call.ts";

export const longRequestBytes = 16 * 1024;
/** Of requests without an answer. The last one may go over it. */
const maxUnderWayBytes = 64 * 1024 * 1024;

export class LongRequests {
  readonly #send: (call: UnaryCall) => void;
  readonly #waiting = new Set<UnaryCall>();
  #underWayBytes = 0;

  constructor(send: (call: UnaryCall) => void) {
    this.#send = send;
  }

  add(call: UnaryCall): void {
    this.#waiting.add(call);
    call.onOver = () => {
      if (this.#waiting.delete(call)) return;
      this.#underWayBytes -= call.body.length;
      // Later: the session may be in the middle of ending its streams.
      if (this.#waiting.size > 0) queueMicrotask(() => this.#sendNext());
    };
    this.#sendNext();
  }

  #sendNext(): void {
    for (const call of this.#waiting) {
      if (this.#underWayBytes >= maxUnderWayBytes) return;
      this.#waiting.delete(call);
      this.#underWayBytes += call.body.length;
      this.#send(call);
    }
  }
}
