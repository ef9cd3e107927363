// A listener that forwards every event to another listener. Subclasses override the events that
// they need to observe.

import type { StatusCode } from "../../../base/status.ts";
import type { Metadata } from "../metadata.ts";
import type { ClientCallListener } from "../types.ts";

export class ForwardingListener implements ClientCallListener {
  readonly #listener: ClientCallListener;

  constructor(listener: ClientCallListener) {
    this.#listener = listener;
  }

  onHeaders(headers: Metadata): void {
    this.#listener.onHeaders(headers);
  }

  onMessage(message: Buffer, start: number, end: number, compressed: boolean): void {
    this.#listener.onMessage(message, start, end, compressed);
  }

  onDrain(): void {
    this.#listener.onDrain();
  }

  onEnd(code: StatusCode, message: string, trailers: Metadata): void {
    this.#listener.onEnd(code, message, trailers);
  }
}
