// Exponential backoff. Optional jitter keeps callers that failed at the same time from retrying at
// the same time.

export interface BackoffRule {
  readonly initialMs: number;
  readonly maxMs: number;
  /** Multiplier applied to the delay after each failure. Default: 2. */
  readonly factor?: number;
  /**
   * Largest fraction of the delay that is randomly added or subtracted. "half" subtracts up to half
   * and never adds. Default: 0.
   */
  readonly jitter?: number | "half";
}

/**
 * Returns the delay after a failure. `failures` is the number of earlier failures. `random` returns
 * numbers from 0 to 1, and is called only if the rule has jitter.
 */
export function backoffDelayMs(rule: BackoffRule, failures: number, random = Math.random): number {
  const { initialMs, maxMs, factor = 2, jitter = 0 } = rule;
  // The power eventually overflows to Infinity, and 0 * Infinity is NaN.
  const fullMs = initialMs === 0 ? 0 : Math.min(maxMs, initialMs * factor ** failures);
  if (jitter === 0) return fullMs;
  return fullMs * (jitter === "half" ? (1 + random()) / 2 : 1 + jitter * (2 * random() - 1));
}

/** Counts consecutive failures and returns the delay for each. */
export class Backoff {
  readonly #rule: BackoffRule;
  readonly #random: () => number;
  #failures = 0;

  constructor(rule: BackoffRule, random = Math.random) {
    this.#rule = rule;
    this.#random = random;
  }

  /** Number of delays returned since the last reset. */
  get failures(): number {
    return this.#failures;
  }

  nextDelayMs(): number {
    return backoffDelayMs(this.#rule, this.#failures++, this.#random);
  }

  reset(): void {
    this.#failures = 0;
  }
}
