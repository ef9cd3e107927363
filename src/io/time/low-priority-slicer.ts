// A TimeSlicer that also sleeps, for a job that nothing waits for.
//
// Yielding lets a request in between two slices. But the job still occupies a core and the disk, and
// delays every step of every request that it overlaps. A job that sleeps for most of the time overlaps
// more requests, and delays each of them only once. That lowers the latency of the slowest requests.

import type { Clock } from "./clock.ts";
import { delay } from "./delay.ts";
import { TimeSlicer } from "./time-slicer.ts";

const minWorkMs = 1;
const sleepRatio = 4;
const maxSleepMs = 20;

export class LowPrioritySlicer extends TimeSlicer {
  readonly #clock: Clock;
  readonly #maySleep: () => boolean;
  #wokeMs: number;

  /** While `maySleep` returns false, the job runs at the speed of an ordinary TimeSlicer. */
  constructor(clock: Clock, maySleep: () => boolean) {
    super(clock);
    this.#clock = clock;
    this.#maySleep = maySleep;
    this.#wokeMs = clock.now();
  }

  override async rest(): Promise<void> {
    const workedMs = this.#clock.now() - this.#wokeMs;
    if (workedMs >= minWorkMs && this.#maySleep()) {
      await delay(this.#clock, Math.min(maxSleepMs, sleepRatio * workedMs));
      this.#wokeMs = this.#clock.now();
    }
    await super.rest();
  }
}
