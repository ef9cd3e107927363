// Keeps a day of a member's main metrics at one sample per minute, so that the dashboard can plot
// what happened before it was opened. The history is held in memory and is lost on restart.

import type { MetricRegistry } from "../../../base/metrics/metric-registry.ts";
import {
  type HistorySample,
  historyStepMs,
  historySteps,
  type Reading,
  readMetrics,
  sampleBetween,
  sampledFamilies,
} from "../../../base/metrics/metric-samples.ts";
import type { Clock, Timer } from "../../../io/time/clock.ts";
import { type Endpoint, getOnly, reply } from "./endpoint.ts";

export class MetricsHistory {
  readonly #registry: MetricRegistry;
  readonly #clock: Clock;
  readonly #samples: HistorySample[];
  #reading: Reading | undefined;
  #timer: Timer;

  constructor(dependencies: {
    readonly registry: MetricRegistry;
    readonly clock: Clock;
    /** The list to continue, which outlives the replica that a repair replaces. */
    readonly samples?: HistorySample[];
  }) {
    this.#samples = dependencies.samples ?? [];
    this.#registry = dependencies.registry;
    this.#clock = dependencies.clock;
    this.#timer = this.#schedule();
  }

  /** The samples, oldest first. */
  get samples(): readonly HistorySample[] {
    return this.#samples;
  }

  readonly endpoint: Endpoint = getOnly(() =>
    reply(200, JSON.stringify({ samples: this.#samples }), "application/json"),
  );

  close(): void {
    this.#timer.cancel();
  }

  /**
   * Schedules the next sample on the full minute, so that the samples of all members line up. It
   * skips a boundary that is less than a second away, because a timer may fire slightly early.
   */
  #schedule(): Timer {
    const leftMs = historyStepMs - (this.#clock.wallNow() % historyStepMs);
    const delayMs = leftMs < 1_000 ? leftMs + historyStepMs : leftMs;
    return this.#clock.setTimer(delayMs, () => this.#sample(), { unref: true });
  }

  #sample(): void {
    this.#timer = this.#schedule();
    const before = this.#reading;
    try {
      this.#reading = readMetrics(this.#registry.expose(sampledFamilies), this.#clock.now());
    } catch {
      // Reading process metrics needs a file descriptor and can fail. That leaves a gap in the
      // history but must not stop the member.
      return;
    }
    const at = Math.round(this.#clock.wallNow() / historyStepMs) * historyStepMs;
    // The clock may have been set back.
    while ((this.#samples.at(-1)?.at ?? -1) >= at) this.#samples.pop();
    this.#samples.push({ at, ...sampleBetween(before, this.#reading) });
    if (this.#samples.length > historySteps) this.#samples.shift();
  }
}
