// The flow-control window for one follower: a queue with the last index and payload size of each
// unacknowledged append. The number of messages has a hard limit, and their size has a soft limit.
// The ring buffer grows on demand, so a large limit costs no memory while few appends are in
// flight.

import { assert } from "../../../base/assert.ts";

export class Inflights {
  readonly #maxMessages: number;
  readonly #maxBytes: number;
  /** A ring buffer of (index, bytes) pairs, stored flat. Its length is a power of two. */
  #ring: number[] = [];
  #start = 0;
  #count = 0;
  #bytes = 0;

  /**
   * A `maxBytes` of 0 means unlimited. The last message that is admitted may exceed the byte limit.
   */
  constructor(maxMessages: number, maxBytes: number) {
    this.#maxMessages = maxMessages;
    this.#maxBytes = maxBytes;
  }

  get count(): number {
    return this.#count;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** True if no more appends may be sent until one is acknowledged. */
  get isFull(): boolean {
    if (this.#count === this.#maxMessages) return true;
    return this.#maxBytes !== 0 && this.#bytes >= this.#maxBytes;
  }

  /**
   * Records a sent append whose last entry is `index`. The window must not be full, and indexes
   * must not decrease.
   */
  add(index: number, bytes: number): void {
    assert(!this.isFull, "cannot send an append while the in-flight window is full");
    if (this.#count * 2 === this.#ring.length) this.#grow();
    const at = (this.#start + this.#count * 2) & (this.#ring.length - 1);
    this.#ring[at] = index;
    this.#ring[at + 1] = bytes;
    this.#count++;
    this.#bytes += bytes;
  }

  /** Frees the appends whose last entry is at or below `index`. */
  freeUpTo(index: number): void {
    const mask = this.#ring.length - 1;
    while (this.#count > 0 && (this.#ring[this.#start] as number) <= index) {
      this.#bytes -= this.#ring[this.#start + 1] as number;
      this.#start = (this.#start + 2) & mask;
      this.#count--;
    }
  }

  clear(): void {
    this.#start = 0;
    this.#count = 0;
    this.#bytes = 0;
  }

  #grow(): void {
    const old = this.#ring;
    const grown = new Array<number>(Math.max(8, old.length * 2)).fill(0);
    for (let i = 0; i < old.length; i++) {
      grown[i] = old[(this.#start + i) & (old.length - 1)] as number;
    }
    this.#ring = grown;
    this.#start = 0;
  }
}
