// A token bucket rate limiter. Tokens accrue at a steady rate up to the burst size. The caller
// passes in the current time.

export class TokenBucket {
  readonly #perMs: number;
  readonly #burst: number;
  #tokens: number;
  #atMs: number;

  /** The bucket starts full. */
  constructor(perSecond: number, burst: number, nowMs: number) {
    this.#perMs = perSecond / 1000;
    this.#burst = burst;
    this.#tokens = burst;
    this.#atMs = nowMs;
  }

  /**
   * Returns true if `count` tokens may be taken now. A count above the burst size is allowed when
   * the bucket is full, and leaves it in debt.
   */
  has(count: number, nowMs: number): boolean {
    this.#fill(nowMs);
    return this.#tokens >= Math.min(count, this.#burst);
  }

  /** Takes `count` tokens. Call it only after `has` has returned true. */
  take(count: number): void {
    this.#tokens -= count;
  }

  /** Returns true if the bucket has refilled completely, so that it is equivalent to a new one. */
  isFull(nowMs: number): boolean {
    this.#fill(nowMs);
    return this.#tokens >= this.#burst;
  }

  #fill(nowMs: number): void {
    // If the clock went backwards, no tokens are added.
    const passedMs = Math.max(0, nowMs - this.#atMs);
    this.#atMs = nowMs;
    this.#tokens = Math.min(this.#burst, this.#tokens + passedMs * this.#perMs);
  }
}
