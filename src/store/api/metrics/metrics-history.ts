// A day of a member's main figures, one sample a minute, so that plots are full for whoever comes to look after the
// trouble. Kept in memory: a restart begins it anew.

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
import { getOnly, type Page, reply } from "../http/endpoint.ts";
import type { MetricRegistry } from "./metric-registry.ts";

export class MetricsHistory {
  readonly #registry: MetricRegistry;
  readonly #clock: Clock;
  readonly #samples: HistorySample[] = [];
  #reading: Reading | undefined;
  #timer: Timer;

  constructor(dependencies: { readonly registry: MetricRegistry; readonly clock: Clock }) {
    this.#registry = dependencies.registry;
    this.#clock = dependencies.clock;
    this.#timer = this.#schedule();
  }

  /** Oldest first. */
  get samples(): readonly HistorySample[] {
    return this.#samples;
  }

  readonly page: Page = getOnly(() =>
    reply(200, JSON.stringify({ samples: this.#samples }), "application/json"),
  );

  close(): void {
    this.#timer.cancel();
  }

  /** On the full minute, so that the samples of all members can be added up. A timer may come a little early. */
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
      // The process's own figures need a descriptor. Without one this minute is a gap, and no reason to end.
      return;
    }
    const at = Math.round(this.#clock.wallNow() / historyStepMs) * historyStepMs;
    // The clock may have been set back.
    while ((this.#samples.at(-1)?.at ?? -1) >= at) this.#samples.pop();
    this.#samples.push({ at, ...sampleBetween(before, this.#reading) });
    if (this.#samples.length > historySteps) this.#samples.shift();
  }
}
