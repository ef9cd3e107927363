// Rate-limits frames that are cheap for the peer to send. Each kind has a limit per second, plus an
// allowance for useful work done in the same period. The clock is read only when a counter reaches
// its limit.

import type { Clock } from "../../io/time/clock.ts";

export type FloodKind =
  | "settings"
  | "ping"
  | "emptyData"
  | "reset"
  | "priority"
  | "windowUpdate"
  | "unknown";

class Counter {
  readonly maxPerSecond: number;
  count = 0;
  sinceMs: number;
  creditBase = 0;

  constructor(maxPerSecond: number, nowMs: number) {
    this.maxPerSecond = maxPerSecond;
    this.sinceMs = nowMs;
  }
}

export class FloodGuard {
  readonly #clock: Clock;
  readonly #counters: Readonly<Record<FloodKind, Counter>>;

  constructor(limits: Readonly<Record<FloodKind, number>>, clock: Clock) {
    this.#clock = clock;
    const now = clock.now();
    this.#counters = {
      settings: new Counter(limits.settings, now),
      ping: new Counter(limits.ping, now),
      emptyData: new Counter(limits.emptyData, now),
      reset: new Counter(limits.reset, now),
      priority: new Counter(limits.priority, now),
      windowUpdate: new Counter(limits.windowUpdate, now),
      unknown: new Counter(limits.unknown, now),
    };
  }

  /**
   * Counts one frame, and returns false if the peer is flooding. `credit` is a monotonic total of
   * the work done for this peer. Its growth since the counter was last reset is added to the limit.
   */
  allow(kind: FloodKind, credit: number): boolean {
    const counter = this.#counters[kind];
    if (++counter.count <= counter.maxPerSecond) return true;
    const now = this.#clock.now();
    if (now - counter.sinceMs >= 1000) {
      counter.sinceMs = now;
      counter.count = 1;
      counter.creditBase = credit;
      return true;
    }
    return counter.count <= counter.maxPerSecond + credit - counter.creditBase;
  }
}
