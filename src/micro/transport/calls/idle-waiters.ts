// Those who wait for the last call to end before they close something, but not for ever.

import type { Clock } from "../../../io/time/clock.ts";

export class IdleWaiters {
  readonly #waiting = new Set<() => void>();

  /** Resolves with `tell`, or after `graceMs`. */
  wait(clock: Clock, graceMs: number): Promise<void> {
    if (graceMs <= 0) return Promise.resolve();
    return new Promise((resolve) => {
      const done = (): void => {
        timer.cancel();
        this.#waiting.delete(done);
        resolve();
      };
      const timer = clock.setTimer(graceMs, done);
      this.#waiting.add(done);
    });
  }

  /** No call is left. */
  tell(): void {
    for (const done of [...this.#waiting]) done();
  }
}
