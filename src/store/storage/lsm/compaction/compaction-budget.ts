// Rate-limits LSM compactions. They compete for disk and CPU with WAL writes, and every write
// request waits for one of those. The budget halves while WAL writes take over twice as long as
// they do without compactions, and grows otherwise.
//
// It also sizes the synced writes of flushes and compactions. A WAL write can queue behind one of
// them, so each should take about as long as a WAL write does. On a fast disk, a megabyte takes ten
// times that. A slow disk or a busy member has slower WAL writes, and gets larger writes.

import type { Clock } from "../../../../io/time/clock.ts";
import { delay } from "../../../../io/time/delay.ts";
import { defaultTuning } from "../tuning.ts";

const minBytesPerSecond = 32 * 1024 * 1024;
const maxBytesPerSecond = 1024 * 1024 * 1024;
const windowMs = 100;
/** Latency increases smaller than this are treated as noise. */
const slackMs = 0.5;
const minWriteBytes = 128 * 1024;
/** A cautious estimate of a disk's bandwidth. */
const writeBytesPerMs = 256 * 1024;
/** After this long without a WAL write, there is no latency to protect. */
const idleMs = 5000;

export class CompactionBudget {
  bytesPerSecond = maxBytesPerSecond;
  #baselineMs = 1;
  #windowEndMs = 0;
  #sumMs = 0;
  #count = 0;
  #recordedMs = Number.NEGATIVE_INFINITY;

  /** Returns the value for `Tuning.writeBytes`. */
  writeBytesAt(nowMs: number): number {
    const maxBytes = defaultTuning.writeBytes;
    if (nowMs - this.#recordedMs > idleMs) return maxBytes;
    return Math.min(maxBytes, Math.max(minWriteBytes, this.#baselineMs * writeBytesPerMs));
  }

  /** Records that a WAL write took `ms`. Returns true if `bytesPerSecond` was recomputed. */
  recordLatency(ms: number, isCompacting: boolean, nowMs: number): boolean {
    this.#recordedMs = nowMs;
    if (!isCompacting) {
      this.#baselineMs += (ms - this.#baselineMs) / 32;
      return false;
    }
    this.#sumMs += ms;
    this.#count++;
    if (nowMs < this.#windowEndMs) return false;
    const isDegraded = this.#sumMs / this.#count > 2 * this.#baselineMs + slackMs;
    const wanted = this.bytesPerSecond * (isDegraded ? 0.5 : 1.25);
    this.bytesPerSecond = Math.min(maxBytesPerSecond, Math.max(minBytesPerSecond, wanted));
    this.#windowEndMs = nowMs + windowMs;
    this.#sumMs = 0;
    this.#count = 0;
    return true;
  }
}

/**
 * Holds the compactions on one thread to the budget, and yields to the event loop so that they
 * interleave.
 */
export class Throttle {
  readonly #clock: Clock;
  #bytesPerSecond = Number.POSITIVE_INFINITY;
  #validUntilMs = 0;
  #paidUntilMs = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Sets the limit for the next second. If it is not renewed, there are no WAL writes to protect,
   * so it expires.
   */
  limit(bytesPerSecond: number): void {
    this.#bytesPerSecond = bytesPerSecond;
    this.#validUntilMs = this.#clock.now() + 1000;
  }

  /**
   * Charges `bytes` to the budget and waits as long as the limit requires. Rejects with the
   * signal's reason if it has aborted.
   */
  async wait(bytes: number, signal: AbortSignal): Promise<void> {
    const nowMs = this.#clock.now();
    const costMs = nowMs < this.#validUntilMs ? (1000 * bytes) / this.#bytesPerSecond : 0;
    // Credit the time that the work itself took, but not a long idle period before it.
    this.#paidUntilMs = Math.max(this.#paidUntilMs, nowMs - 5) + costMs;
    if (this.#paidUntilMs > nowMs + 1) await delay(this.#clock, this.#paidUntilMs - nowMs);
    else await new Promise<void>((resolve) => setImmediate(resolve));
    signal.throwIfAborted();
  }
}
