// Publishes a thread's current synchronous file operation in shared memory. A thread that hangs in
// a system call cannot report that, but another thread can see that the call does not change.
//
// The memory holds a sequence number, which is odd during a call, and the call's name and path. An
// observer uses the text only if it sees the same odd number twice, so no lock is needed.

import type { BlockingCalls } from "../../base/log/logger.ts";

/** The sequence number and the text's length come first. A longer text is truncated. */
export const headerBytes = 8;
const maxTextBytes = 1024;

export class BlockingCall implements BlockingCalls {
  readonly memory: SharedArrayBuffer;
  readonly #header: Int32Array;
  readonly #text: Buffer;
  #name = "";
  #path = "";

  constructor(memory = new SharedArrayBuffer(headerBytes + maxTextBytes)) {
    this.memory = memory;
    this.#header = new Int32Array(memory, 0, 2);
    this.#text = Buffer.from(memory, headerBytes);
  }

  get sequence(): number {
    return Atomics.load(this.#header, 0);
  }

  /** Calls must not be nested. */
  run<Result>(name: string, path: string, call: () => Result): Result {
    if (path !== this.#path || name !== this.#name) {
      this.#name = name;
      this.#path = path;
      this.#header[1] = this.#text.write(`${name}\0${path}`);
    }
    this.#header[0]!++;
    try {
      return call();
    } finally {
      this.#header[0]!++;
    }
  }

  /** Returns the name and path of the latest call. */
  describe(): [name: string, path: string] {
    const [name = "", path = ""] = this.#text.toString("utf8", 0, this.#header[1]).split("\0");
    return [name, path];
  }
}
