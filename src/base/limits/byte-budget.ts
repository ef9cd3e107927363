// A memory budget that several consumers share. Bytes that one consumer acquires are unavailable to
// the others until it releases them.

import { assert } from "../assert.ts";

export class ByteBudget {
  readonly limitBytes: number;
  #usedBytes = 0;

  constructor(limitBytes: number) {
    this.limitBytes = limitBytes;
  }

  get usedBytes(): number {
    return this.#usedBytes;
  }

  /** Acquires `bytes`. Returns false, and acquires nothing, if that would exceed the limit. */
  tryAcquire(bytes: number): boolean {
    if (this.#usedBytes + bytes > this.limitBytes) return false;
    this.#usedBytes += bytes;
    return true;
  }

  release(bytes: number): void {
    this.#usedBytes -= bytes;
    assert(this.#usedBytes >= 0, "byte budget: released more bytes than were acquired");
  }
}
