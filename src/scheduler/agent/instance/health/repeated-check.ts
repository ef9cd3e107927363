// Runs one health check periodically. Probes never overlap, and jitter spreads the probes of
// different instances.

import { backoffDelayMs } from "../../../../base/async/backoff.ts";
import type { Clock, Timer } from "../../../../io/time/clock.ts";
import type { Check } from "../../../shared/model/worker-spec.ts";
import type { ActiveProbe, RunProbe } from "./probes.ts";

export interface RepeatedCheckOptions {
  readonly check: Check;
  readonly probe: ActiveProbe;
  /**
   * Probes more often until the first success, so that a fast start does not wait for a full
   * interval.
   */
  readonly isEager: boolean;
  /** Returns an upper bound for the delay before the next probe. */
  readonly maxDelayMs?: (() => number) | undefined;
  /**
   * Receives the reason for a failure, or undefined on success, and the number of consecutive
   * failures.
   */
  readonly onResult: (why: string | undefined, failures: number) => void;
}

export interface RepeatedCheckDependencies {
  readonly clock: Clock;
  readonly runProbe: RunProbe;
  /** Returns a random number in [0, 1). */
  readonly random: () => number;
}

const eagerDelayMs = 100;
const jitter = 0.1;

export class RepeatedCheck {
  readonly #options: RepeatedCheckOptions;
  readonly #dependencies: RepeatedCheckDependencies;
  #isEager: boolean;
  #failures = 0;
  #timer: Timer | undefined;
  #isStopped = false;

  constructor(options: RepeatedCheckOptions, dependencies: RepeatedCheckDependencies) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#isEager = options.isEager;
    this.#schedule();
  }

  stop(): void {
    this.#isStopped = true;
    this.#timer?.cancel();
  }

  #schedule(): void {
    const { clock, random } = this.#dependencies;
    const maxMs = this.#options.check.intervalMs;
    const rule = { initialMs: this.#isEager ? eagerDelayMs : maxMs, maxMs, jitter };
    const limitMs = this.#options.maxDelayMs?.() ?? Number.POSITIVE_INFINITY;
    this.#timer = clock.setTimer(
      Math.min(backoffDelayMs(rule, this.#failures, random), limitMs),
      () => void this.#probe(),
    );
  }

  async #probe(): Promise<void> {
    const { probe, check, onResult } = this.#options;
    const why = await this.#dependencies.runProbe(probe, check.timeoutMs);
    if (this.#isStopped) return;
    this.#failures = why === undefined ? 0 : this.#failures + 1;
    if (why === undefined) this.#isEager = false;
    onResult(why, this.#failures);
    if (!this.#isStopped) this.#schedule();
  }
}
