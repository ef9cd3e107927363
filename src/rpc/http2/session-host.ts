// State shared by the sessions of one listener or client: the clock, output buffers, the total of
// buffered bytes, and a timer that checks all sessions for timeouts once a second.

import { repeat } from "../../base/async/repeat.ts";
import { OutputHost } from "../../io/net/output.ts";
import { type Clock, systemClock, type Timer } from "../../io/time/clock.ts";

const sweepIntervalMs = 1_000;

export interface SweptSession {
  /** Checks for timeouts. It is called about once a second. */
  sweep(nowMs: number): void;
}

export class SessionHost extends OutputHost {
  /** Bytes buffered for all peers. */
  totalBytes = 0;
  /**
   * Bytes held for large request headers, both incomplete blocks and those of open streams. They
   * are counted separately from `totalBytes` so that they cannot cause small requests to be
   * refused.
   */
  headerBytes = 0;
  readonly #sessions = new Set<SweptSession>();
  #timer: Timer | undefined = undefined;

  constructor(clock: Clock = systemClock) {
    super(clock);
  }

  add(session: SweptSession): void {
    this.#sessions.add(session);
    this.#timer ??= repeat(this.clock, sweepIntervalMs, () => {
      const now = this.clock.now();
      for (const one of this.#sessions) one.sweep(now);
    });
  }

  remove(session: SweptSession): void {
    this.#sessions.delete(session);
    if (this.#sessions.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}
