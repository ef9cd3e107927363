// Logs the status of a polling loop without repeating it in every round.

import type { Logger } from "../../base/log/logger.ts";

export class StatusLog {
  readonly #log: Logger;
  readonly #message: string;
  #reason: string | undefined;

  constructor(message: string, log: Logger) {
    this.#message = message;
    this.#log = log;
  }

  /** Logs the reason if it differs from the previous one. Undefined means that all is well. */
  report(reason: string | undefined): void {
    if (reason !== undefined && reason !== this.#reason) this.#log.warn(this.#message, { reason });
    this.#reason = reason;
  }
}
