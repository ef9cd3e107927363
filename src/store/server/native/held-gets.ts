// Gets of one connection that may be answered, and wait until the client has read what it was sent before: a round of
// reads ends for thousands at once, and each answer may be long.

import { Status } from "../../../base/status.ts";
import type { Output } from "../../../io/net/output.ts";
import { hasRoom } from "../../../rpc/frames/output-room.ts";
import type { NativeCall } from "../../../rpc/native/native-call.ts";

export class HeldGets {
  readonly #output: Output;
  readonly #answer: (call: NativeCall) => void;
  #calls: NativeCall[] = [];

  constructor(output: Output, answer: (call: NativeCall) => void) {
    this.#output = output;
    this.#answer = answer;
  }

  /** Answers it now or later, after those that came before. */
  add(call: NativeCall): void {
    if (this.#calls.length === 0 && hasRoom(this.#output)) this.#answer(call);
    else this.#calls.push(call);
  }

  /** The client has room again. */
  onDrained(): void {
    while (this.#calls.length > 0 && hasRoom(this.#output)) {
      this.#answer(this.#calls.shift() as NativeCall);
    }
  }

  /** Nobody waits any more; who counts the calls has to hear of their end all the same. */
  close(): void {
    const calls = this.#calls;
    this.#calls = [];
    for (const call of calls) call.fail(Status.CANCELLED, "the connection is gone");
  }
}
