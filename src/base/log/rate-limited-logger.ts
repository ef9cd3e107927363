// Limits how many lines one source may log per period, so that events which a client can trigger at
// will cannot fill the disk. The caller writes the line itself, because some sources use a Logger
// and others emit process warnings.

export interface RateLimitedLoggerOptions {
  /** Maximum number of lines per period. Default: 1. */
  readonly maxLines?: number;
  /** A period starts with the first line after the previous period has ended. */
  readonly periodMs: number;
}

export class RateLimitedLogger {
  readonly #maxLines: number;
  readonly #periodMs: number;
  readonly #clock: { now(): number };
  #periodEndMs = Number.NEGATIVE_INFINITY;
  #lines = 0;
  #suppressed = 0;

  constructor({ maxLines = 1, periodMs }: RateLimitedLoggerOptions, clock: { now(): number }) {
    this.#maxLines = maxLines;
    this.#periodMs = periodMs;
    this.#clock = clock;
  }

  /**
   * Calls `write` unless the period's limit has been reached. `write` receives the number of events
   * that were suppressed since the last line. `events` is the number of events that this call
   * stands for. Returns false if the line was suppressed.
   */
  log(write: (suppressed: number) => void, events = 1): boolean {
    const nowMs = this.#clock.now();
    if (nowMs >= this.#periodEndMs) {
      this.#periodEndMs = nowMs + this.#periodMs;
      this.#lines = 0;
    }
    if (this.#lines >= this.#maxLines) {
      this.#suppressed += events;
      return false;
    }
    const suppressed = this.#suppressed;
    this.#lines++;
    this.#suppressed = 0;
    write(suppressed);
    return true;
  }
}
