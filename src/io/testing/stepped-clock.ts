// A clock that a test advances in small steps, letting asynchronous work settle after each step. A
// child clock stands for one process. Stopping it freezes that process, temporarily or permanently.

import type { Clock, Timer } from "../time/clock.ts";
import { settle } from "./manual-clock.ts";

interface PendingTimer {
  readonly atMs: number;
  readonly callback: () => void;
}

const stepMs = 10;

export class SteppedClock implements Clock {
  readonly #parent: SteppedClock | undefined;
  readonly #children = new Set<SteppedClock>();
  #timers = new Set<PendingTimer>();
  #nowMs = 0;
  #isStopped = false;

  constructor(parent?: SteppedClock) {
    this.#parent = parent;
  }

  now(): number {
    return this.#parent?.now() ?? this.#nowMs;
  }

  wallNow(): number {
    return 1_700_000_000_000 + this.now();
  }

  get timers(): number {
    return this.#timers.size;
  }

  setTimer(delayMs: number, callback: () => void): Timer {
    const timer = { atMs: this.now() + delayMs, callback };
    this.#timers.add(timer);
    return { cancel: () => this.#timers.delete(timer) };
  }

  child(): SteppedClock {
    const child = new SteppedClock(this);
    this.#children.add(child);
    return child;
  }

  /** Freezes the timers. Those that become due meanwhile fire after `resume`. */
  stop(): void {
    this.#isStopped = true;
  }

  resume(): void {
    this.#isStopped = false;
  }

  async advance(byMs: number): Promise<void> {
    const endMs = this.#nowMs + byMs;
    await settle();
    while (this.#nowMs < endMs) {
      this.#nowMs = Math.min(endMs, this.#nowMs + stepMs);
      this.#fireDue();
      await settle();
    }
  }

  /** Advances the clock until `holds` returns true. Throws after `limitMs` of simulated time. */
  async until(holds: () => boolean, limitMs = 60_000): Promise<void> {
    const endMs = this.#nowMs + limitMs;
    while (!holds()) {
      if (this.#nowMs >= endMs) throw new Error(`condition not met within ${limitMs} ms: ${holds}`);
      await this.advance(stepMs);
    }
  }

  #fireDue(): void {
    if (this.#isStopped) return;
    const now = this.now();
    const due = [...this.#timers].filter(({ atMs }) => atMs <= now);
    for (const timer of due.sort((a, b) => a.atMs - b.atMs)) {
      if (this.#timers.delete(timer)) timer.callback();
    }
    for (const child of this.#children) child.#fireDue();
  }
}
