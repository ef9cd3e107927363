// The rules of repeating a call, for the client, the proxy, services and gRPC's policies alike. They say only what may be
// repeated. Invariant: a call that may have been executed is made again only when its maker says that this does no harm.

import { Backoff, type BackoffRule } from "../../base/async/backoff.ts";
import type { StatusCode, StatusError } from "../../base/status.ts";
import type { Clock } from "../../io/time/clock.ts";
import { delay } from "../../io/time/delay.ts";
import type { RetryThrottle } from "./retry-throttle.ts";

export interface RetryRule {
  /** The first one included. */
  readonly attemptsMax: number;
  /** Failures that may pass. */
  readonly codes: ReadonlySet<StatusCode>;
  /** Undefined: no pauses. */
  readonly backoff: BackoffRule | undefined;
}

export interface RetryDependencies {
  readonly clock: Clock;
  readonly random?: () => number;
  /** Shared by all calls to one server. */
  readonly throttle?: RetryThrottle | undefined;
}

export interface RetryLimits {
  /** On the clock of the dependencies. */
  readonly deadlineMs?: number | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** The attempts of one call. The first is counted already, so a call that does not fail needs none of these. */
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
    const isThrottled = this.#dependencies.throttle?.allowsRepeats === false;
    return !this.#isStopped && !isThrottled && this.#attempts < this.#rule.attemptsMax;
  }

  /** Whether another attempt may help, and does no harm. `isRepeatable`: doing the call twice is the same as once. */
  allows(failure: Pick<StatusError, "code" | "notExecuted">, isRepeatable: boolean): boolean {
    return this.#rule.codes.has(failure.code) && (isRepeatable || failure.notExecuted);
  }

  /**
   * Waits for the next attempt and counts it. False when there is none: they are used up, the signal has aborted, or the
   * time would be over by then, and the last failure tells more than a deadline would.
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

  /** For who sets the timer itself, and then calls `count`. When the server has asked for a delay, ours begin anew. */
  nextDelayMs(askedMs?: number): number {
    if (askedMs !== undefined) this.#backoff?.reset();
    return askedMs ?? this.#backoff?.nextDelayMs() ?? 0;
  }

  /** Another attempt begins. */
  count(): void {
    this.#attempts++;
  }

  /** There are no more after those that are under way. */
  stop(): void {
    this.#isStopped = true;
  }
}
