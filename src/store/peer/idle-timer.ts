// An idle timeout that calls `onIdle` once when `touch` has not been called for `idleMs`. `touch` is
// cheap because it only records the time instead of resetting the timer.

import { assert } from "../../base/assert.ts";
import type { Clock, Timer } from "../../io/time/clock.ts";

export class IdleTimer {
  readonly #clock: Clock;
  readonly #idleMs: number;
  readonly #onIdle: () => void;
  #timer: Timer | undefined;
  #touchedMs: number;

  constructor(clock: Clock, idleMs: number, onIdle: () => void) {
    assert(idleMs > 0, "idleMs must be positive");
    this.#clock = clock;
    this.#idleMs = idleMs;
    this.#onIdle = onIdle;
    this.#touchedMs = clock.now();
    this.#arm(idleMs);
  }

  touch(): void {
    this.#touchedMs = this.#clock.now();
  }

  cancel(): void {
    this.#timer?.cancel();
  }

  #arm(delayMs: number): void {
    this.#timer = this.#clock.setTimer(delayMs, () => this.#check(), { unref: true });
  }

  #check(): void {
    const leftMs = this.#touchedMs + this.#idleMs - this.#clock.now();
    if (leftMs > 0) this.#arm(leftMs);
    else this.#onIdle();
  }
}
