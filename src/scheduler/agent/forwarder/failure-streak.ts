// Tells an outage from single errors. One success ends a streak, and it must include the home page or
// two different paths. A broken page therefore does not count against a site or an instance, even if
// it has the only visitor.

const minFailures = 5;
/** Failures that are further apart than this do not belong to one streak. */
const maxGapMs = 60_000;
/** Silence is not a recovery, but a machine that gets no more requests must not report one outage forever. */
export const maxSilenceMs = 3_600_000;

export class FailureStreak {
  #failures = 0;
  #firstAtMs = 0;
  #lastAtMs = 0;
  /** The path of all failures so far, unless it is the home page. */
  #onlyPath: string | undefined;

  /** Counts a failure. Returns for how long all requests have failed, or 0 if they show too little. */
  add(nowMs: number, target: string): number {
    if (nowMs - this.#lastAtMs > maxGapMs) this.end();
    const [path] = target.split("?", 1);
    if (this.#failures++ === 0) {
      this.#firstAtMs = nowMs;
      this.#onlyPath = path;
    }
    if (path === "/" || path !== this.#onlyPath) this.#onlyPath = undefined;
    this.#lastAtMs = nowMs;
    return this.#failures < minFailures || this.#onlyPath ? 0 : nowMs - this.#firstAtMs;
  }

  end(): void {
    this.#failures = 0;
  }
}
