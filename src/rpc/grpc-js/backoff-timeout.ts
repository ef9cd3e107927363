// The timer with exponential backoff that custom resolvers use to pace their lookups.

import { Backoff } from "../../base/async/backoff.ts";

export interface BackoffOptions {
  initialDelay?: number | undefined;
  multiplier?: number | undefined;
  jitter?: number | undefined;
  maxDelay?: number | undefined;
}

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

  isRunning(): boolean {
    return this.#timer !== undefined;
  }

  getEndTime(): Date {
    return new Date(this.#endMs);
  }

  ref(): void {
    this.#holdsProcess = true;
    this.#timer?.ref();
  }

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
