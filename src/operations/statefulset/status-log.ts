// Logs why a polling loop is waiting, without repeating it in every round. Waiting is normal while
// pods start and their names reach DNS, so it becomes a warning only if it persists.

import type { Logger } from "../../base/log/logger.ts";
import type { Clock } from "../../io/time/clock.ts";

const warnAfterMs = 90_000;

export class StatusLog {
  readonly #log: Logger;
  readonly #clock: Clock;
  readonly #message: string;
  #wait: { readonly sinceMs: number; readonly advice: string; logged?: string } | undefined;

  constructor(message: string, log: Logger, clock: Clock) {
    this.#message = message;
    this.#log = log;
    this.#clock = clock;
  }

  /** An undefined reason ends the wait. Advice is added once its own condition has persisted. */
  report(reason: string | undefined, advice = ""): void {
    if (reason === undefined || advice !== this.#wait?.advice) this.#wait = undefined;
    if (reason === undefined) return;
    this.#wait ??= { sinceMs: this.#clock.now(), advice };
    const level = this.#clock.now() - this.#wait.sinceMs < warnAfterMs ? "info" : "warn";
    const text = level === "warn" && advice ? `${reason}. ${advice}` : reason;
    if (this.#wait.logged !== level + text) this.#log[level](this.#message, { reason: text });
    this.#wait.logged = level + text;
  }
}
