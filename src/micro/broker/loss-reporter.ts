// Reports that a subscriber lost messages, in the log or else as a process warning. There may be
// thousands, so it reports at most once per second, with the count since the last report.

import type { Logger } from "../../base/log/logger.ts";
import { RateLimitedLogger } from "../../base/log/rate-limited-logger.ts";
import type { Clock } from "../../io/time/clock.ts";

export class LossReporter {
  readonly #limited: RateLimitedLogger;
  readonly #log: Logger | undefined;

  constructor(clock: Clock, log: Logger | undefined) {
    this.#limited = new RateLimitedLogger({ periodMs: 1_000 }, clock);
    this.#log = log;
  }

  report(topic: string, reason: string, messages = 1): void {
    this.#limited.log((suppressed) => {
      const count = suppressed + messages;
      if (this.#log) this.#log.warn("messages were lost", { topic, count, reason });
      else process.emitWarning(`Lost ${count} message(s) of topic ${topic}: ${reason}`);
    }, messages);
  }
}
