// The retry rules shared by the client, the proxy, micro services and gRPC retry policies. Each
// caller supplies its own rule and makes the attempts itself. Invariant: a call that may have been
// executed is retried only if the caller declares it idempotent.

import { Backoff, type BackoffRule } from "../../base/async/backoff.ts";
import type { StatusCode, StatusError } from "../../base/status.ts";
import type { Clock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";

export interface RetryRule {
  /** Maximum number of attempts, including the first. */
  readonly maxAttempts: number;
  /** Status codes of failures that may be transient. */
  readonly codes: ReadonlySet<StatusCode>;
  /** The backoff between attempts, or undefined to retry immediately. */
  readonly backoff: BackoffRule | undefined;
}

export interface RetryDependencies {
  readonly clock: Clock;
  readonly random?: () => number;
  /** A throttle shared by all calls to the same server. */
  readonly throttle?: RetryThrottle | undefined;
}

export interface RetryLimits {
  /** The deadline on `dependencies.clock`. */
  readonly deadlineMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Tracks the attempts of one call. The count starts at 1, so a caller can create this object after
 * the first failure.
 */
export class Retries {
  readonly #rule: RetryRule;
  readonly #dependencies: RetryDependencies;
  readonly #backoff: Backoff | undefined;
  #attempts = 1;
  #isStopped = false;

  constructor(rule: RetryRule, dependencies: RetryDependencies) {
    this.#rule = rule;
    this.#dependencies = dependencies;
    this.#backoff = rule.backoff && new Backoff(rule.backoff, dependencies.random);
  }

  get attempts(): number {
    return this.#attempts;
  }

  get hasMore(): boolean {
    const isThrottled = this.#dependencies.throttle?.allowsRetries === false;
    return !this.#isStopped && !isThrottled && this.#attempts < this.#rule.maxAttempts;
  }

  /**
   * Returns true if a retry may succeed and is safe. `isIdempotent` means that executing the call
   * twice has the same effect as executing it once.
   */
  allows(failure: Pick<StatusError, "code" | "notExecuted">, isIdempotent: boolean): boolean {
    return this.#rule.codes.has(failure.code) && (isIdempotent || failure.notExecuted);
  }

  /**
   * Waits for the backoff and counts the next attempt. Returns false if no attempts remain, the
   * signal has aborted, or the deadline would pass during the wait. In the last case it returns
   * immediately, because the last failure is more informative than a deadline error.
   */
  async pause({
    deadlineMs = Number.POSITIVE_INFINITY,
    signal,
  }: RetryLimits = {}): Promise<boolean> {
    const { clock } = this.#dependencies;
    const delayMs = this.nextDelayMs();
    if (!this.hasMore || clock.now() + delayMs >= deadlineMs) return false;
    await delay(clock, delayMs, signal);
    this.count();
    return !signal?.aborted;
  }

  /**
   * Returns the delay before the next attempt, for a caller that sets its own timer and then calls
   * `count`. A server's pushback takes precedence and resets the backoff.
   */
  nextDelayMs(pushbackMs?: number): number {
    if (pushbackMs !== undefined) this.#backoff?.reset();
    return pushbackMs ?? this.#backoff?.nextDelayMs() ?? 0;
  }

  /** Records the start of another attempt. */
  count(): void {
    this.#attempts++;
  }

  /** Prevents any further attempts. */
  stop(): void {
    this.#isStopped = true;
  }
}

/**
 * The token bucket of gRPC retry throttling, which keeps retries from overloading a failing server.
 * A failure costs one token, and a success returns `tokenRatio` tokens. Retries are allowed only
 * while more than half of the tokens remain.
 */
export class RetryThrottle {
  readonly maxTokens: number;
  readonly tokenRatio: number;
  #tokens: number;

  constructor(options: { readonly maxTokens: number; readonly tokenRatio: number }) {
    this.maxTokens = options.maxTokens;
    this.tokenRatio = options.tokenRatio;
    this.#tokens = options.maxTokens;
  }

  get allowsRetries(): boolean {
    return this.#tokens > this.maxTokens / 2;
  }

  onFailure(): void {
    this.#tokens = Math.max(0, this.#tokens - 1);
  }

  onSuccess(): void {
    this.#tokens = Math.min(this.maxTokens, this.#tokens + this.tokenRatio);
  }
}
