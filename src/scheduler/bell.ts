// One who waits, and many who may have news for him: whatever rings while he is busy is remembered once.

import type { Clock, Timer } from "../io/time/clock.ts";

export class Bell {
  readonly #clock: Clock;
  readonly #signal: AbortSignal | undefined;
  #hasRung = false;
  #wake: (() => void) | undefined;

  /** Nobody waits any more once `signal` has aborted. */
  constructor(clock: Clock, signal?: AbortSignal) {
    this.#signal = signal;
    this.#clock = clock;
  }

  ring(): void {
    this.#hasRung = true;
    this.#wake?.();
  }

  /** Resolves when it has rung since the last wait, or after `timeoutMs`. For one at a time. */
  wait(timeoutMs?: number): Promise<void> {
    return new Promise((resolve) => {
      let timer: Timer | undefined;
      const wake = () => {
        timer?.cancel();
        this.#signal?.removeEventListener("abort", wake);
        this.#wake = undefined;
        this.#hasRung = false;
        resolve();
      };
      this.#wake = wake;
      this.#signal?.addEventListener("abort", wake);
      if (this.#hasRung || this.#signal?.aborted) wake();
      else if (timeoutMs !== undefined) timer = this.#clock.setTimer(timeoutMs, wake);
    });
  }
}
