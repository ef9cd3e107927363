// The body of a plain request while it comes in. Held in one piece, so that it takes twice its length at most
// however small the pieces are that it comes in, and counted with all other bodies of its listener: many that are
// begun and never ended may not add up to more than what is set aside for them.

import type { ByteBudget } from "../../base/limits/byte-budget.ts";

/** The status of the refusal. */
export type BodyRefusal = 413 | 503;

const minBytes = 1024;
const nothing = Buffer.alloc(0);

export class RequestBody {
  readonly #maxBytes: number;
  readonly #budget: ByteBudget;
  #held = nothing;
  #length = 0;

  constructor(maxBytes: number, budget: ByteBudget) {
    this.#maxBytes = maxBytes;
    this.#budget = budget;
  }

  /** Adds source[start, end). When it is refused, nothing is held any more. */
  add(source: Uint8Array, start: number, end: number): BodyRefusal | undefined {
    const length = this.#length + end - start;
    if (length > this.#maxBytes) return this.#refuse(413);
    if (length > this.#held.length && !this.#grow(length)) return this.#refuse(503);
    this.#held.set(source.subarray(start, end), this.#length);
    this.#length = length;
    return undefined;
  }

  /** What has come. Valid until `release`. */
  get bytes(): Buffer {
    return this.#held.subarray(0, this.#length);
  }

  /** Lets go of it; may be called again. */
  release(): void {
    this.#budget.release(this.#held.length);
    this.#held = nothing;
    this.#length = 0;
  }

  #grow(length: number): boolean {
    const wanted = Math.min(Math.max(length, 2 * this.#held.length, minBytes), this.#maxBytes);
    if (!this.#budget.tryAcquire(wanted)) return false;
    const grown = Buffer.allocUnsafeSlow(wanted);
    grown.set(this.bytes);
    this.#budget.release(this.#held.length);
    this.#held = grown;
    return true;
  }

  #refuse(status: BodyRefusal): BodyRefusal {
    this.release();
    return status;
  }
}
