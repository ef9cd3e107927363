// An auto-reset event for one waiter. Unlike Wakeup, it remembers signals that are sent while the
// waiter is busy, and coalesces them into one.

import type { Timers } from "./repeat.ts";
import { Wakeup } from "./wakeup.ts";

export class AutoResetEvent {
  readonly #timers: Timers;
  readonly #signal: AbortSignal | undefined;
  readonly #wakeup = new Wakeup();
  #isSet = false;

  /** Once `signal` has aborted, every wait resolves immediately. */
  constructor(timers: Timers, signal?: AbortSignal) {
    this.#timers = timers;
    this.#signal = signal;
  }

  set(): void {
    if (this.#wakeup.isAwaited) this.#wakeup.wake();
    else this.#isSet = true;
  }

  /** Resolves as soon as the event is set, and resets it. Also resolves after `timeoutMs`. */
  wait(timeoutMs?: number): Promise<void> {
    if (!this.#isSet) {
      return this.#wakeup.waitAtMost(this.#timers, timeoutMs, { signal: this.#signal });
    }
    this.#isSet = false;
    return Promise.resolve();
  }
}
