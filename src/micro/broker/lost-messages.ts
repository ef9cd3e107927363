// Tells who runs a subscriber that it misses messages: in the log, else as a process warning. Once a second at most, since
// there may be thousands, with the number of those since the last time.

import type { Logger } from "../../base/log/logger.ts";
import type { Clock } from "../../io/time/clock.ts";

const pauseMs = 1_000;

export class LostMessages {
  readonly #clock: Clock;
  readonly #log: Logger | undefined;
  #quietUntilMs = Number.NEGATIVE_INFINITY;
  #count = 0;

  constructor(clock: Clock, log: Logger | undefined) {
    this.#clock = clock;
    this.#log = log;
  }

  tell(topic: string, reason: string, messages = 1): void {
    this.#count += messages;
    const nowMs = this.#clock.now();
    if (nowMs < this.#quietUntilMs) return;
    this.#quietUntilMs = nowMs + pauseMs;
    const count = this.#count;
    this.#count = 0;
    if (this.#log) this.#log.warn("messages are lost", { topic, count, reason });
    else process.emitWarning(`Messages are lost, ${count} of ${topic}: ${reason}`);
  }
}
