// A clock that is read once per turn of the event loop, for code that needs the time of every request.

import type { Clock } from "./clock.ts";

export class TurnClock {
  readonly #clock: Pick<Clock, "now">;
  #cachedMs = 0;
  #isCached = false;
  readonly #invalidate = () => {
    this.#isCached = false;
  };

  constructor(clock: Pick<Clock, "now">) {
    this.#clock = clock;
  }

  /** Returns the time of the first call in the current turn. */
  now(): number {
    if (!this.#isCached) {
      this.#isCached = true;
      this.#cachedMs = this.#clock.now();
      setImmediate(this.#invalidate);
    }
    return this.#cachedMs;
  }
}
