// The outlier_detection policy (gRFC A50). It hides endpoints with too many failed calls from a child
// picker for a while, and for longer each time. Their connections stay open.
//
// It reads the subchannels' own counters, and evaluates them on the first pick after each interval,
// so it needs no timer. If every ready endpoint is ejected, the child gets all of them, because a
// call to an outlier is better than no call.

import type { BalancerWorld, PickedCall } from "../../grpc/balancer/balancer.ts";
import type { Picker } from "../../grpc/balancer/spread-balancer.ts";
import type { Subchannel } from "../../grpc/subchannel/subchannel.ts";

export interface EjectionRule {
  /** The probability, in percent, that an outlier is ejected. */
  readonly enforcementPercent: number;
  /** The rule applies only if this many endpoints had `minCalls` calls in the interval. */
  readonly minEndpoints: number;
  readonly minCalls: number;
}

export interface OutlierDetectionOptions {
  readonly intervalMs: number;
  readonly baseEjectionMs: number;
  readonly maxEjectionMs: number;
  readonly maxEjectionPercent: number;
  /** Ejects endpoints whose success rate is this many standard deviations below the mean. */
  readonly successRate: (EjectionRule & { readonly deviations: number }) | undefined;
  /** Ejects endpoints whose percentage of failed calls exceeds the threshold. */
  readonly failurePercentage: (EjectionRule & { readonly threshold: number }) | undefined;
}

interface EndpointRecord {
  /** The subchannel's counters at the last evaluation. */
  succeeded: number;
  failed: number;
  /** Grows with each ejection, and shrinks with each interval without one. */
  multiplier: number;
  ejectedUntilMs: number | undefined;
}

interface Sample {
  readonly record: EndpointRecord;
  readonly calls: number;
  readonly failures: number;
}

export class OutlierDetection implements Picker {
  readonly #options: OutlierDetectionOptions;
  readonly #dependencies: BalancerWorld & { readonly child: Picker };
  #records = new Map<Subchannel, EndpointRecord>();
  #ready: readonly Subchannel[] = [];
  #dueMs: number;

  constructor(
    options: OutlierDetectionOptions,
    dependencies: BalancerWorld & { readonly child: Picker },
  ) {
    this.#options = options;
    this.#dependencies = dependencies;
    this.#dueMs = dependencies.clock.now() + options.intervalMs;
  }

  update(ready: readonly Subchannel[], all: readonly Subchannel[]): void {
    const recordOf = (one: Subchannel): EndpointRecord =>
      this.#records.get(one) ?? {
        succeeded: one.callsSucceeded,
        failed: one.callsFailed,
        multiplier: 0,
        ejectedUntilMs: undefined,
      };
    this.#records = new Map(all.map((one) => [one, recordOf(one)]));
    this.#ready = ready;
    this.#updateChild();
  }

  pick(call: PickedCall): Subchannel | undefined {
    const { clock, child } = this.#dependencies;
    const nowMs = clock.now();
    if (nowMs >= this.#dueMs) this.#evaluate(nowMs);
    return child.pick(call);
  }

  #evaluate(nowMs: number): void {
    const { intervalMs, successRate, failurePercentage } = this.#options;
    const samples = [...this.#records].map(([{ callsSucceeded, callsFailed }, record]): Sample => {
      const failures = callsFailed - record.failed;
      const calls = callsSucceeded - record.succeeded + failures;
      record.succeeded = callsSucceeded;
      record.failed = callsFailed;
      return { record, calls, failures };
    });
    if (successRate) {
      const judged = withEnoughCalls(samples, successRate);
      const rateOf = ({ calls, failures }: Sample) => 1 - failures / calls;
      const mean = meanOf(judged.map(rateOf));
      const deviation = Math.sqrt(meanOf(judged.map((one) => (rateOf(one) - mean) ** 2)));
      // The margin keeps rounding errors from singling out one of several equal rates.
      const minRate = mean - deviation * successRate.deviations - 1e-9;
      this.#eject(
        judged.filter((one) => rateOf(one) < minRate),
        successRate,
      );
    }
    if (failurePercentage) {
      const isOutlier = ({ calls, failures }: Sample) =>
        failures * 100 > calls * failurePercentage.threshold;
      this.#eject(withEnoughCalls(samples, failurePercentage).filter(isOutlier), failurePercentage);
    }
    const intervals = 1 + Math.floor((nowMs - this.#dueMs) / Math.max(1, intervalMs));
    for (const record of this.#records.values()) {
      if (record.ejectedUntilMs === undefined)
        record.multiplier = Math.max(0, record.multiplier - intervals);
      else if (nowMs > record.ejectedUntilMs) record.ejectedUntilMs = undefined;
    }
    this.#dueMs += intervals * Math.max(1, intervalMs);
    this.#updateChild();
  }

  #eject(outliers: readonly Sample[], rule: EjectionRule): void {
    const { baseEjectionMs, maxEjectionMs, maxEjectionPercent } = this.#options;
    let ejected = [...this.#records.values()].filter(
      (one) => one.ejectedUntilMs !== undefined,
    ).length;
    for (const { record } of outliers) {
      if (ejected * 100 >= maxEjectionPercent * this.#records.size) return;
      if (
        record.ejectedUntilMs !== undefined ||
        this.#dependencies.random() * 100 >= rule.enforcementPercent
      )
        continue;
      ejected++;
      record.multiplier++;
      const durationMs = Math.min(
        baseEjectionMs * record.multiplier,
        Math.max(baseEjectionMs, maxEjectionMs),
      );
      // The ejection starts when the interval ended, however much later the next call came.
      record.ejectedUntilMs = this.#dueMs + durationMs;
    }
  }

  #updateChild(): void {
    const isHealthy = (one: Subchannel) => this.#records.get(one)?.ejectedUntilMs === undefined;
    const all = [...this.#records.keys()];
    const healthy = this.#ready.filter(isHealthy);
    if (healthy.length === 0) this.#dependencies.child.update(this.#ready, all);
    else this.#dependencies.child.update(healthy, all.filter(isHealthy));
  }
}

function withEnoughCalls(samples: readonly Sample[], rule: EjectionRule): Sample[] {
  const judged = samples.filter(({ calls }) => calls >= Math.max(1, rule.minCalls));
  return judged.length >= rule.minEndpoints ? judged : [];
}

function meanOf(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}
