// Ends a server's connections in good time: those that are old, so that clients spread over servers that came later,
// and those that nobody uses. The client is told first (GOAWAY) and connects again; no call is lost.

import type { Clock, Timer } from "../../../io/time/clock.ts";
import type { Http2Session } from "../../http2/types.ts";

export interface ConnectionLimits {
  /** A connection ends after this long, up to a tenth more or less by chance. Default: never. */
  readonly maxConnectionAgeMs?: number;
  /** What calls under way have then, before they are cut. Default: as long as they want. */
  readonly maxConnectionAgeGraceMs?: number;
  /** A connection without calls for this long ends. Default: never. */
  readonly maxConnectionIdleMs?: number;
}

/** The longest that a timer can wait. */
const foreverMs = 0x7fffffff;
const jitter = 0.1;

/** Watches one session until it is stopped. */
export class ConnectionAge {
  readonly #session: Http2Session;
  readonly #limits: ConnectionLimits;
  readonly #clock: Clock;
  #ageTimer: Timer | undefined;
  #idleTimer: Timer | undefined;
  #framesSent = 0;
  #lastUseMs: number;

  constructor(session: Http2Session, limits: ConnectionLimits, clock: Clock, random: () => number) {
    this.#session = session;
    this.#limits = limits;
    this.#clock = clock;
    this.#lastUseMs = clock.now();
    const { maxConnectionAgeMs, maxConnectionIdleMs } = limits;
    if (maxConnectionAgeMs !== undefined) {
      this.#watchAge(maxConnectionAgeMs * (1 + jitter * (2 * random() - 1)));
    }
    if (maxConnectionIdleMs !== undefined) this.#watchUse(maxConnectionIdleMs);
  }

  stop(): void {
    this.#ageTimer?.cancel();
    this.#idleTimer?.cancel();
  }

  #watchAge(limitMs: number): void {
    const check = (): void => {
      // Without a call so far: the client may still be connecting, and would take the end for a failure.
      const { framesSent, activeStreams } = this.#session;
      if (framesSent === 0 && activeStreams === 0) this.#watchAge(limitMs);
      else this.#end();
    };
    this.#ageTimer = this.#clock.setTimer(Math.min(limitMs, foreverMs), check, { unref: true });
  }

  /** Looks now and then instead of noting each call: a connection may live a quarter longer than said. */
  #watchUse(limitMs: number): void {
    const check = (): void => {
      const session = this.#session;
      const nowMs = this.#clock.now();
      if (session.activeStreams > 0 || session.framesSent !== this.#framesSent) {
        this.#framesSent = session.framesSent;
        this.#lastUseMs = nowMs;
      }
      if (nowMs - this.#lastUseMs >= limitMs) this.#end();
      else this.#watchUse(limitMs);
    };
    const delayMs = Math.min(Math.max(limitMs / 4, 1), foreverMs);
    this.#idleTimer = this.#clock.setTimer(delayMs, check, { unref: true });
  }

  #end(): void {
    this.stop();
    void this.#session.shutdown(
      Math.min(this.#limits.maxConnectionAgeGraceMs ?? foreverMs, foreverMs),
    );
  }
}
