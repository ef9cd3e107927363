// Accumulates the body of a plain HTTP request. The body is kept in one buffer, so its memory is at
// most twice its length (or 1 KiB), however small its chunks are. All bodies of a listener share a
// budget, which limits the memory that incomplete requests can hold.

import type { ByteBudget } from "../../base/limits/byte-budget.ts";

/**
 * The HTTP status for a rejected body: 413 if it is too large, or 503 if the shared budget is
 * exhausted.
 */
export type BodyRefusal = 413 | 503;

const minBytes = 1024;
const noBytes = Buffer.alloc(0);

export class RequestBody {
  readonly #maxBytes: number;
  readonly #budget: ByteBudget;
  #buffer = noBytes;
  #length = 0;

  constructor(maxBytes: number, budget: ByteBudget) {
    this.#maxBytes = maxBytes;
    this.#budget = budget;
  }

  /**
   * Appends source[start, end). If the body is rejected, releases its memory and returns the
   * status.
   */
  add(source: Uint8Array, start: number, end: number): BodyRefusal | undefined {
    const length = this.#length + end - start;
    if (length > this.#maxBytes) return this.#refuse(413);
    if (length > this.#buffer.length && !this.#grow(length)) return this.#refuse(503);
    this.#buffer.set(source.subarray(start, end), this.#length);
    this.#length = length;
    return undefined;
  }

  /** The bytes received so far. They are valid until `release`. */
  get bytes(): Buffer {
    return this.#buffer.subarray(0, this.#length);
  }

  /** Returns the body's memory to the budget. It is safe to call more than once. */
  release(): void {
    this.#budget.release(this.#buffer.length);
    this.#buffer = noBytes;
    this.#length = 0;
  }

  #grow(length: number): boolean {
    const wanted = Math.min(Math.max(length, 2 * this.#buffer.length, minBytes), this.#maxBytes);
    if (!this.#budget.tryAcquire(wanted)) return false;
    const grown = Buffer.allocUnsafeSlow(wanted);
    grown.set(this.bytes);
    this.#budget.release(this.#buffer.length);
    this.#buffer = grown;
    return true;
  }

  #refuse(status: BodyRefusal): BodyRefusal {
    this.release();
    return status;
  }
}
