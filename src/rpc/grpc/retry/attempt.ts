// One attempt of a retried or hedged call. It forwards events to its owner until it is dropped, and
// ignores them afterwards.

import type { StatusCode } from "../../../base/status.ts";
import type { ClientCall } from "../client/client-call.ts";
import type { Metadata } from "../metadata.ts";
import type { ClientCallListener } from "../types.ts";

export interface AttemptOwner {
  /** Called when an attempt receives response headers, which precede any message. */
  onAttemptHeaders(attempt: Attempt, headers: Metadata): void;
  onAttemptMessage(message: Buffer, start: number, end: number, compressed: boolean): void;
  onAttemptDrain(): void;
  onAttemptEnd(attempt: Attempt, code: StatusCode, message: string, trailers: Metadata): void;
}

export class Attempt implements ClientCallListener {
  /** The underlying call, set as soon as it has started. */
  call!: ClientCall;
  /** True from when a write returns false until the next drain. */
  isFull = false;
  #isDropped = false;
  readonly #owner: AttemptOwner;

  constructor(owner: AttemptOwner) {
    this.#owner = owner;
  }

  write(source: Uint8Array, start: number, end: number, compress: boolean): void {
    if (!this.call.write(source, start, end, { compress })) this.isFull = true;
  }

  drop(): void {
    if (this.#isDropped) return;
    this.#isDropped = true;
    this.call.cancel();
  }

  onHeaders(headers: Metadata): void {
    if (!this.#isDropped) this.#owner.onAttemptHeaders(this, headers);
  }

  onMessage(message: Buffer, start: number, end: number, compressed: boolean): void {
    if (!this.#isDropped) this.#owner.onAttemptMessage(message, start, end, compressed);
  }

  onDrain(): void {
    this.isFull = false;
    if (!this.#isDropped) this.#owner.onAttemptDrain();
  }

  onEnd(code: StatusCode, message: string, trailers: Metadata): void {
    if (!this.#isDropped) this.#owner.onAttemptEnd(this, code, message, trailers);
  }
}
