// The backoffs of a client's calls, which all end when the client is closed. They do not listen to its
// close signal, because Node takes quadratic time to add a whole burst of listeners to one signal.

import { listenForAbort } from "../../base/async/abort.ts";
import type { Clock } from "../../io/time/clock.ts";

export class Sleepers {
  readonly #clock: Clock;
  readonly #wakers = new Set<() => void>();
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Resolves early if one of the signals aborts. */
  sleep(delayMs: number, ...signals: (AbortSignal | undefined)[]): Promise<void> {
    return new Promise((resolve) => {
      if (this.#isClosed || signals.some((signal) => signal?.aborted)) return resolve();
      const wake = () => {
        timer.cancel();
        this.#wakers.delete(wake);
        for (const signal of signals) signal?.removeEventListener("abort", wake);
        resolve();
      };
      const timer = this.#clock.setTimer(Math.max(delayMs, 1), wake);
      this.#wakers.add(wake);
      for (const signal of signals) if (signal) listenForAbort(signal, wake);
    });
  }

  close(): void {
    this.#isClosed = true;
    for (const wake of this.#wakers) wake();
  }
}
