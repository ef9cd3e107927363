// Time that stands still until a test moves it.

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

  /** How many are set. */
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

  /** Moves on and calls what is due, in order of time; timers set meanwhile are called when they are due too. */
  advance(byMs: number): void {
    const endMs = this.#nowMs + byMs;
    while (this.#fireNext(endMs));
    this.#nowMs = endMs;
  }

  /** The same for code that awaits: what a timer sets off comes to its end before the next one is called. */
  async pass(byMs: number): Promise<void> {
    const endMs = this.#nowMs + byMs;
    do await settle();
    while (this.#fireNext(endMs));
    this.#nowMs = endMs;
  }

  /** Time in which the process does nothing: what is due comes late. */
  stall(byMs: number): void {
    this.#nowMs += byMs;
  }

  /** Time in which the machine sleeps: only the wall clock goes on. */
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

/** Promises and immediates that are under way come to their end. */
export async function settle(): Promise<void> {
  for (let turn = 0; turn < 3; turn++) await new Promise((resolve) => setImmediate(resolve));
}
