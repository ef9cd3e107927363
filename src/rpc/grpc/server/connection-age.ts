// Closes server connections that are too old or idle. The age limit lets clients rebalance onto
// newer servers. The server sends GOAWAY first, so the client reconnects without losing calls.

import type { Clock, Timer } from "../../../io/time/clock.ts";
import type { Http2Session } from "../../http2/types.ts";

/**
 * Closes connections that are too old or idle. The server sends GOAWAY first, so that clients
 * reconnect.
 */
export interface ConnectionLimits {
  /** Maximum age of a connection, with 10% jitter. By default there is no limit. */
  readonly maxConnectionAgeMs?: number;
  /**
   * How long calls in flight may continue after a connection reaches its age or idle limit. By
   * default there is no limit.
   */
  readonly maxConnectionAgeGraceMs?: number;
  /** A connection is closed after this long without calls. By default there is no limit. */
  readonly maxConnectionIdleMs?: number;
}

/** The longest delay that a timer supports. */
const maxTimerMs = 0x7fffffff;
const jitter = 0.1;

/** Enforces the age and idle limits on one session until `stop` is called. */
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
    if (maxConnectionIdleMs !== undefined) this.#watchIdle(maxConnectionIdleMs);
  }

  stop(): void {
    this.#ageTimer?.cancel();
    this.#idleTimer?.cancel();
  }

  #watchAge(limitMs: number): void {
    const check = (): void => {
      // Wait longer if the connection has had no call yet. The client may still be connecting and
      // would count the close as a failure.
      const { framesSent, activeStreams } = this.#session;
      if (framesSent === 0 && activeStreams === 0) this.#watchAge(limitMs);
      else this.#end();
    };
    this.#ageTimer = this.#clock.setTimer(Math.min(limitMs, maxTimerMs), check, { unref: true });
  }

  /**
   * Polls for activity instead of recording every call. An idle connection may therefore outlive
   * the limit by a quarter.
   */
  #watchIdle(limitMs: number): void {
    const check = (): void => {
      const session = this.#session;
      const nowMs = this.#clock.now();
      if (session.activeStreams > 0 || session.framesSent !== this.#framesSent) {
        this.#framesSent = session.framesSent;
        this.#lastUseMs = nowMs;
      }
      if (nowMs - this.#lastUseMs >= limitMs) this.#end();
      else this.#watchIdle(limitMs);
    };
    const delayMs = Math.min(Math.max(limitMs / 4, 1), maxTimerMs);
    this.#idleTimer = this.#clock.setTimer(delayMs, check, { unref: true });
  }

  #end(): void {
    this.stop();
    void this.#session.shutdown(
      Math.min(this.#limits.maxConnectionAgeGraceMs ?? maxTimerMs, maxTimerMs),
    );
  }
}
