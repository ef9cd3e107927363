// Rate-limits frames that are cheap for the peer to send. Each kind has a limit per second, plus an
// allowance for useful work done in the same period. The clock is read only when a counter reaches
// its limit.

import type { Clock } from "../../io/time/clock.ts";
import type { Http2Options } from "./types.ts";

/** The option that limits each kind of frame. */
const limitNames = {
  settings: "settingsPerSecondMax",
  ping: "pingsPerSecondMax",
  emptyData: "emptyDataPerSecondMax",
  reset: "resetsPerSecondMax",
  priority: "prioritiesPerSecondMax",
  windowUpdate: "windowUpdatesPerSecondMax",
  unknown: "unknownFramesPerSecondMax",
} as const;

export type FloodKind = keyof typeof limitNames;

interface Counter {
  readonly maxPerSecond: number;
  count: number;
  sinceMs: number;
  creditBase: number;
}

export class FloodGuard {
  readonly #clock: Clock;
  readonly #counters = {} as Record<FloodKind, Counter>;

  constructor(options: Required<Http2Options>, clock: Clock) {
    this.#clock = clock;
    const sinceMs = clock.now();
    for (const kind of Object.keys(limitNames) as FloodKind[]) {
      const maxPerSecond = options[limitNames[kind]];
      this.#counters[kind] = { maxPerSecond, count: 0, sinceMs, creditBase: 0 };
    }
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
