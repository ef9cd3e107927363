// How long to wait after a failure: a first delay that grows up to a most, and a share of it by chance, so that many
// who failed together do not come back together.

export interface BackoffRule {
  readonly initialMs: number;
  readonly maxMs: number;
  /** Default 2. */
  readonly factor?: number;
  /** Up to this share is added or taken away by chance. "half" takes away up to half and adds nothing. Default 0. */
  readonly jitter?: number | "half";
}

/** `failures` counts those before this one. `random` gives numbers from 0 to 1, and is not asked without jitter. */
export function backoffDelayMs(rule: BackoffRule, failures: number, random = Math.random): number {
  const { initialMs, maxMs, factor = 2, jitter = 0 } = rule;
  // The power becomes Infinity in the end, and 0 times that is NaN.
  const fullMs = initialMs === 0 ? 0 : Math.min(maxMs, initialMs * factor ** failures);
  if (jitter === 0) return fullMs;
  return fullMs * (jitter === "half" ? (1 + random()) / 2 : 1 + jitter * (2 * random() - 1));
}

/** The delays of failures in a row. */
export class Backoff {
  readonly #rule: BackoffRule;
  readonly #random: () => number;
  #failures = 0;

  constructor(rule: BackoffRule, random = Math.random) {
    this.#rule = rule;
    this.#random = random;
  }

  /** How many delays were handed out since the last reset. */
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
