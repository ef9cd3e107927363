// A clock that advances only when a test moves it.

import type { Clock, Timer } from "../time/clock.ts";

interface PendingTimer {
  readonly atMs: number;
  readonly callback: () => void;
}

export class ManualClock implements Clock {
  #nowMs: number;
  #wallAheadMs = 1_700_000_000_000;
  readonly #timers = new Set<PendingTimer>();

  constructor(nowMs = 0) {
    this.#nowMs = nowMs;
  }

  /** Number of pending timers. */
  get timers(): number {
    return this.#timers.size;
  }

  now(): number {
    return this.#nowMs;
  }

  wallNow(): number {
    return this.#wallAheadMs + this.#nowMs;
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    const timer = { atMs: this.#nowMs + delayMs, callback };
    this.#timers.add(timer);
    return { cancel: () => this.#timers.delete(timer) };
  }

  /**
   * Advances the clock and fires the due timers in time order, including those that the callbacks
   * set.
   */
  advance(byMs: number): void {
    const endMs = this.#nowMs + byMs;
    while (this.#fireNext(endMs));
    this.#nowMs = endMs;
  }

  /**
   * Like `advance`, for asynchronous code. The work that each timer starts can settle before the
   * next timer fires.
   */
  async pass(byMs: number): Promise<void> {
    const endMs = this.#nowMs + byMs;
    do await settle();
    while (this.#fireNext(endMs));
    this.#nowMs = endMs;
  }

  /**
   * Advances the clock without firing timers, as if the process were blocked. Due timers fire late.
   */
  stall(byMs: number): void {
    this.#nowMs += byMs;
  }

  /** Advances only the wall clock, as if the machine were suspended. */
  suspend(byMs: number): void {
    this.#wallAheadMs += byMs;
  }

  #fireNext(endMs: number): boolean {
    let next: PendingTimer | undefined;
    for (const timer of this.#timers) {
      if (timer.atMs <= endMs && (!next || timer.atMs < next.atMs)) next = timer;
    }
    if (!next) return false;
    this.#timers.delete(next);
    this.#nowMs = Math.max(this.#nowMs, next.atMs);
    next.callback();
    return true;
  }
}

/** Lets pending promises and immediates run. */
export async function settle(): Promise<void> {
  for (let turn = 0; turn < 3; turn++) await new Promise((resolve) => setImmediate(resolve));
}
