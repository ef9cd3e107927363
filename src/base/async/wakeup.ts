// A condition variable: `wake` resumes every caller that is waiting at that moment. A wake-up with
// no waiter is lost, so callers check their condition in a loop before they wait. Use
// AutoResetEvent when an early signal must be remembered.

import { listenForAbort, stopListening } from "./abort.ts";
import type { Cancellable, Timers } from "./repeat.ts";

export interface WaitOptions {
  /** Ends the wait early. The promise still resolves. */
  readonly signal?: AbortSignal | undefined;
  /** If true, the timeout does not keep the process alive. */
  readonly unref?: boolean;
}

export class Wakeup {
  /** One promise serves all callers of `wait`, which is used on hot paths. */
  #next: Promise<void> | undefined;
  #resolve: (() => void) | undefined;
  #timedWaiters: Set<() => void> | undefined;

  get isAwaited(): boolean {
    return this.#next !== undefined || Boolean(this.#timedWaiters?.size);
  }

  /** Resolves at the next `wake`. */
  wait(): Promise<void> {
    this.#next ??= new Promise((resolve) => {
      this.#resolve = resolve;
    });
    return this.#next;
  }

  /**
   * Resolves at the next `wake`, after `timeoutMs` (undefined means no timeout), or when the signal
   * aborts.
   */
  waitAtMost(
    timers: Timers,
    timeoutMs: number | undefined,
    { signal, unref = false }: WaitOptions = {},
  ): Promise<void> {
    if (signal?.aborted) return Promise.resolve();
    this.#timedWaiters ??= new Set();
    const waiters = this.#timedWaiters;
    return new Promise((resolve) => {
      let timer: Cancellable | undefined;
      const done = (): void => {
        timer?.cancel();
        stopListening(signal, done);
        waiters.delete(done);
        resolve();
      };
      waiters.add(done);
      if (signal) listenForAbort(signal, done);
      if (timeoutMs !== undefined) timer = timers.setTimer(timeoutMs, done, { unref });
    });
  }

  wake(): void {
    this.#resolve?.();
    this.#next = this.#resolve = undefined;
    if (this.#timedWaiters !== undefined) for (const done of this.#timedWaiters) done();
  }
}

/**
 * An auto-reset event for one waiter. Unlike Wakeup, it remembers signals that are sent while the
 * waiter is busy, and coalesces them into one.
 */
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
