// Tells an outage from single errors. One success ends a streak, so a broken page does not count
// against a site or an instance whose other pages are in use.

const minFailures = 5;
/** Failures that are further apart than this do not belong to one streak. */
export const maxGapMs = 60_000;

export class FailureStreak {
  #failures = 0;
  #firstAtMs = 0;
  #lastAtMs = 0;

  /** Counts a failure. Returns for how long all requests have failed, or 0 if they are too few. */
  add(nowMs: number): number {
    if (nowMs - this.#lastAtMs > maxGapMs) this.end();
    if (this.#failures++ === 0) this.#firstAtMs = nowMs;
    this.#lastAtMs = nowMs;
    return this.#failures < minFailures ? 0 : nowMs - this.#firstAtMs;
  }

  end(): void {
    this.#failures = 0;
  }
}
