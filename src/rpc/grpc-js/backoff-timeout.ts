// The timer with exponential backoff that custom resolvers use to pace their lookups.

import { Backoff } from "../../base/async/backoff.ts";

/** The delays of a `BackoffTimeout`. */
export interface BackoffOptions {
  /** The first delay, in milliseconds. Default 1,000. */
  initialDelay?: number | undefined;
  /** The factor by which each delay exceeds the previous one. Default 1.6. */
  multiplier?: number | undefined;
  /** Maximum fraction of the delay that is randomly added or subtracted. Default 0.2. */
  jitter?: number | undefined;
  /** The limit up to which the delay grows, in milliseconds. Default 120,000. */
  maxDelay?: number | undefined;
}

/** A timer with exponential backoff, with which custom resolvers pace their lookups. */
export class BackoffTimeout {
  readonly #callback: () => void;
  readonly #backoff: Backoff;
  readonly #initialMs: number;
  #timer: NodeJS.Timeout | undefined;
  #holdsProcess = true;
  #startedMs = Date.now();
  #endMs = this.#startedMs;

  constructor(callback: () => void, options: BackoffOptions = {}) {
    this.#callback = callback;
    this.#initialMs = options.initialDelay || 1_000;
    this.#backoff = new Backoff({
      initialMs: this.#initialMs,
      factor: options.multiplier || 1.6,
      jitter: options.jitter || 0.2,
      maxMs: options.maxDelay || 120_000,
    });
  }

  /** Calls back once after the current delay, and increases the delay for the next run. */
  runOnce(): void {
    this.#startedMs = Date.now();
    this.#runUntil(this.#startedMs + this.#backoff.nextDelayMs());
  }

  /** Cancels the pending callback without resetting the delay. */
  stop(): void {
    clearTimeout(this.#timer);
    this.#timer = undefined;
  }

  /** Returns to the initial delay. A running timer is shortened, or stopped if that delay is over. */
  reset(): void {
    this.#backoff.reset();
    const endMs = this.#startedMs + this.#initialMs;
    if (this.isRunning() && endMs > Date.now()) this.#runUntil(endMs);
    else this.stop();
  }

  /** Returns true while a callback is pending. */
  isRunning(): boolean {
    return this.#timer !== undefined;
  }

  /** Returns when the latest run is or was due. */
  getEndTime(): Date {
    return new Date(this.#endMs);
  }

  /** Makes the timer keep the process alive. */
  ref(): void {
    this.#holdsProcess = true;
    this.#timer?.ref();
  }

  /** Lets the process exit while the timer is pending. */
  unref(): void {
    this.#holdsProcess = false;
    this.#timer?.unref();
  }

  #runUntil(endMs: number): void {
    this.stop();
    this.#endMs = endMs;
    this.#timer = setTimeout(
      () => {
        this.#timer = undefined;
        this.#callback();
      },
      Math.max(0, endMs - Date.now()),
    );
    if (!this.#holdsProcess) this.#timer.unref();
  }
}
