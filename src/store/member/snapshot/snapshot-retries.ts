// When the core hears that a snapshot has failed. It tries again at the next heartbeat, and each try writes and sends
// the whole database: a member whose disk is full would keep its leader at that ten times a second.

import { backoffDelayMs } from "../../../base/async/backoff.ts";
import type { Clock } from "../../../io/time/clock.ts";

/** A lost connection or two cost no time. */
const failuresWithoutPause = 2;
const pauses = { initialMs: 250, maxMs: 4000 };

export class SnapshotRetries {
  readonly #clock: Clock;
  readonly #report: (id: bigint, ok: boolean) => void;
  /** In a row, by member. */
  readonly #failures = new Map<bigint, number>();

  constructor(clock: Clock, report: (id: bigint, ok: boolean) => void) {
    this.#clock = clock;
    this.#report = report;
  }

  /** Passes the outcome on: at once, or after a pause that grows with the failures in a row. */
  onEnded(id: bigint, ok: boolean): void {
    const failures = this.#failures.get(id) ?? 0;
    if (ok) this.forget(id);
    else this.#failures.set(id, failures + 1);
    if (ok || failures < failuresWithoutPause) {
      this.#report(id, ok);
      return;
    }
    const pauseMs = backoffDelayMs(pauses, failures - failuresWithoutPause);
    this.#clock.setTimer(pauseMs, () => this.#report(id, false), { unref: true });
  }

  forget(id: bigint): void {
    this.#failures.delete(id);
  }
}
