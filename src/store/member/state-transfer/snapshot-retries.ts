// Backs off between failed snapshot transfers by delaying the failure report to the Raft core. The
// core retries at the next heartbeat, and each attempt writes and sends the whole database. Without
// backoff, a follower with a full disk would make its leader do that ten times a second.

import { backoffDelayMs } from "../../../base/async/backoff.ts";
import type { Clock } from "../../../io/time/clock.ts";

/** The first failures are reported immediately, so that a dropped connection causes no delay. */
const failuresBeforeBackoff = 2;
const backoff = { initialMs: 250, maxMs: 4000 };

export class SnapshotRetries {
  readonly #clock: Clock;
  readonly #report: (id: bigint, ok: boolean) => void;
  /** Number of consecutive failures, by follower. */
  readonly #failures = new Map<bigint, number>();

  constructor(clock: Clock, report: (id: bigint, ok: boolean) => void) {
    this.#clock = clock;
    this.#report = report;
  }

  /**
   * Reports the result of a transfer to the Raft core. Repeated failures are reported after an
   * exponential backoff.
   */
  onEnded(id: bigint, ok: boolean): void {
    const failures = this.#failures.get(id) ?? 0;
    if (ok) this.forget(id);
    else this.#failures.set(id, failures + 1);
    if (ok || failures < failuresBeforeBackoff) {
      this.#report(id, ok);
      return;
    }
    const pauseMs = backoffDelayMs(backoff, failures - failuresBeforeBackoff);
    this.#clock.setTimer(pauseMs, () => this.#report(id, false), { unref: true });
  }

  forget(id: bigint): void {
    this.#failures.delete(id);
  }
}
