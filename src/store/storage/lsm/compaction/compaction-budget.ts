// How many bytes a second merges may take. The log's writes share disk and processor with them, and every request waits
// for one: when they take twice as long as without merges, the budget shrinks; else it grows.

import type { Clock } from "../../../../io/time/clock.ts";
import { delay } from "../../../../io/time/delay.ts";

const minBytesPerSecond = 32 * 1024 * 1024;
const maxBytesPerSecond = 1024 * 1024 * 1024;
const windowMs = 100;
/** Less of a difference is noise. */
const slackMs = 0.5;

export class MergeBudget {
  bytesPerSecond = maxBytesPerSecond;
  #calmMs = 1;
  #windowEndMs = 0;
  #sumMs = 0;
  #count = 0;

  /** A write of the log took `ms`. True when the budget was set anew. */
  note(ms: number, isMerging: boolean, nowMs: number): boolean {
    if (!isMerging) {
      this.#calmMs += (ms - this.#calmMs) / 32;
      return false;
    }
    this.#sumMs += ms;
    this.#count++;
    if (nowMs < this.#windowEndMs) return false;
    const isHurt = this.#sumMs / this.#count > 2 * this.#calmMs + slackMs;
    const wanted = this.bytesPerSecond * (isHurt ? 0.5 : 1.25);
    this.bytesPerSecond = Math.min(maxBytesPerSecond, Math.max(minBytesPerSecond, wanted));
    this.#windowEndMs = nowMs + windowMs;
    this.#sumMs = 0;
    this.#count = 0;
    return true;
  }
}

/** Holds the merges of one thread to the budget, and lets them take turns. */
export class Throttle {
  readonly #clock: Clock;
  #bytesPerSecond = Number.POSITIVE_INFINITY;
  #validUntilMs = 0;
  #paidUntilMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** For a second: when no more is heard, nobody writes who could be disturbed. */
  limit(bytesPerSecond: number): void {
    this.#bytesPerSecond = bytesPerSecond;
    this.#validUntilMs = this.#clock.now() + 1000;
  }

  /** Rejects with the signal's reason once it has aborted. */
  async rest(bytes: number, signal: AbortSignal): Promise<void> {
    const nowMs = this.#clock.now();
    const costMs = nowMs < this.#validUntilMs ? (1000 * bytes) / this.#bytesPerSecond : 0;
    // The time that the work itself took counts, a long pause before it does not.
    this.#paidUntilMs = Math.max(this.#paidUntilMs, nowMs - 5) + costMs;
    if (this.#paidUntilMs > nowMs + 1) await delay(this.#clock, this.#paidUntilMs - nowMs);
    else await new Promise<void>((resolve) => setImmediate(resolve));
    signal.throwIfAborted();
  }
}
