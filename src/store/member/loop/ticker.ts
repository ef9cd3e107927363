// Delivers the Raft core's ticks with as few timer wake-ups as possible.
//
// A leader needs a timer for each tick, because it sends heartbeats. A follower's ticks have no
// effect until its election timeout, so one timer covers several of them. The ticks that are due in
// between are delivered before each batch of messages.
//
// Invariant: the core sees ticks and messages in the same order as with one timer per tick, so
// elections start at the same time. A timer covers at most half of the ticks that are left before
// the election timeout. A stall of this process therefore cannot use them all up before the member
// has read the leader's waiting messages.

import type { Clock, Timer } from "../../../io/time/clock.ts";

export interface TickerDependencies {
  readonly clock: Clock;
  /** Returns the number of ticks after which the core may have work to do, at least 1. */
  ticksUntilWork(): number;
  tick(): void;
  /** Called after the ticks of each timer, with the time at which the timer was due. */
  onTimer(dueMs: number, nowMs: number): void;
}

const maxTicksPerTimer = 5;
const unref = { unref: true };

export class Ticker {
  readonly #tickMs: number;
  readonly #dependencies: TickerDependencies;
  #timer: Timer | undefined;
  #startMs = 0;
  /** The number of ticks that the current timer covers, and how many of them were delivered. */
  #planned = 0;
  #delivered = 0;

  constructor(tickMs: number, dependencies: TickerDependencies) {
    this.#tickMs = tickMs;
    this.#dependencies = dependencies;
  }

  start(): void {
    this.#schedule(1);
  }

  cancel(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
    this.#planned = 0;
  }

  /** Delivers the ticks that are due. The last one is left to the timer. */
  catchUp(): void {
    if (this.#planned <= 1) return;
    const due = Math.min(this.#planned - 1, Math.floor(this.#elapsedMs() / this.#tickMs));
    for (; this.#delivered < due; this.#delivered++) this.#dependencies.tick();
  }

  /** Makes the timer fire at the next tick. Call it when the leader or the member's role changes. */
  wakeAtNextTick(): void {
    const elapsedMs = this.#elapsedMs();
    const next = Math.floor(elapsedMs / this.#tickMs) + 1;
    if (next >= this.#planned) return;
    this.#planned = next;
    this.#timer?.cancel();
    this.#setTimer(next * this.#tickMs - elapsedMs);
  }

  readonly #onTimer = (): void => {
    const dependencies = this.#dependencies;
    for (; this.#delivered < this.#planned; this.#delivered++) dependencies.tick();
    if (this.#timer === undefined) return;
    const dueMs = this.#startMs + this.#planned * this.#tickMs;
    this.#schedule(Math.min(maxTicksPerTimer, Math.ceil(dependencies.ticksUntilWork() / 2)));
    dependencies.onTimer(dueMs, this.#startMs);
  };

  #schedule(ticks: number): void {
    this.#startMs = this.#dependencies.clock.now();
    this.#planned = ticks;
    this.#delivered = 0;
    this.#setTimer(ticks * this.#tickMs);
  }

  #setTimer(delayMs: number): void {
    this.#timer = this.#dependencies.clock.setTimer(delayMs, this.#onTimer, unref);
  }

  #elapsedMs(): number {
    return this.#dependencies.clock.now() - this.#startMs;
  }
}
