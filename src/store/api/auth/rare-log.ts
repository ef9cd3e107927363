// A log for what strangers can cause: so many lines in a second, and then how many were left out.

import type { LogFields, Logger } from "../../../base/log/logger.ts";
import type { Clock } from "../../../io/time/clock.ts";

const periodMs = 1000;

export class RareLog {
  readonly #log: Pick<Logger, "warn">;
  readonly #clock: Clock;
  readonly #maxLines: number;
  #periodStartMs = Number.NEGATIVE_INFINITY;
  #lines = 0;

  constructor(log: Pick<Logger, "warn">, clock: Clock, maxLines: number) {
    this.#log = log;
    this.#clock = clock;
    this.#maxLines = maxLines;
  }

  warn(message: string, fields?: LogFields): void {
    const nowMs = this.#clock.now();
    if (nowMs - this.#periodStartMs >= periodMs) {
      const leftOut = this.#lines - this.#maxLines;
      this.#periodStartMs = nowMs;
      this.#lines = 0;
      if (leftOut > 0) this.#log.warn("left out lines like the last ones", { lines: leftOut });
    }
    this.#lines++;
    if (this.#lines <= this.#maxLines) this.#log.warn(message, fields);
  }
}
