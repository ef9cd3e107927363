// What the sessions of one listener or one client share: the clock, output buffers, the total of bytes
// held for peers, and one timer that looks after all of them once a second.

import { OutputHost } from "../../io/net/output.ts";
import { type Clock, systemClock, type Timer } from "../../io/time/clock.ts";

const sweepIntervalMs = 1_000;

export interface SweptSession {
  /** Looks for timeouts. Called about once a second. */
  sweep(nowMs: number): void;
}

export class SessionHost extends OutputHost {
  /** Bytes held for all peers. */
  totalBytes = 0;
  /** Long request headers, coming in or of open streams. Apart from the total, so that they keep out no short ones. */
  headerBytes = 0;
  readonly #sessions = new Set<SweptSession>();
  #timer: Timer | undefined = undefined;

  constructor(clock: Clock = systemClock) {
    super(clock);
  }

  get sessions(): number {
    return this.#sessions.size;
  }

  add(session: SweptSession): void {
    this.#sessions.add(session);
    this.#arm();
  }

  remove(session: SweptSession): void {
    this.#sessions.delete(session);
    if (this.#sessions.size > 0) return;
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #arm(): void {
    this.#timer ??= this.clock.setTimer(sweepIntervalMs, () => this.#sweep(), { unref: true });
  }

  #sweep(): void {
    this.#timer = undefined;
    const now = this.clock.now();
    for (const session of this.#sessions) session.sweep(now);
    if (this.#sessions.size > 0) this.#arm();
  }
}
