// Applies backpressure to the Gets of one connection. A ReadIndex round can release thousands of
// Gets at once, and each value may be large. Gets therefore wait here until the client has read the
// earlier responses.

import { Status } from "../../../base/status.ts";
import type { Output } from "../../../io/net/output.ts";
import { hasCapacity } from "../../../rpc/frames/frame-link.ts";
import type { NativeCall } from "../../../rpc/native/native-call.ts";

export class GetQueue {
  readonly #output: Output;
  readonly #answer: (call: NativeCall) => void;
  #calls: NativeCall[] = [];

  constructor(output: Output, answer: (call: NativeCall) => void) {
    this.#output = output;
    this.#answer = answer;
  }

  /**
   * Answers the Get immediately if the output has room and no earlier Get is waiting. Otherwise
   * queues it.
   */
  add(call: NativeCall): void {
    if (this.#calls.length === 0 && hasCapacity(this.#output)) this.#answer(call);
    else this.#calls.push(call);
  }

  /** Answers queued Gets after the client has drained its output. */
  onDrained(): void {
    while (this.#calls.length > 0 && hasCapacity(this.#output)) {
      this.#answer(this.#calls.shift() as NativeCall);
    }
  }

  /**
   * Fails the queued Gets when the connection closes, so that they are released from the in-flight
   * limits.
   */
  close(): void {
    const calls = this.#calls;
    this.#calls = [];
    for (const call of calls) call.fail(Status.CANCELLED, "the connection was closed");
  }
}
