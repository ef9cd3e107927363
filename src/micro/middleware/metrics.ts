// Middleware that records Prometheus metrics for calls: count, duration, status and number in
// flight.

import { Gauge, Histogram, type Registry, register } from "prom-client";
import { hint, Kind } from "../../base/options/option-rules.ts";
import { codeNameOf, type Middleware, untilEnded } from "../call/middleware.ts";
import { ComponentRules } from "../component-rules.ts";

/** The registry and histogram buckets of `metrics`. */
export interface MetricsOptions {
  /** The prom-client registry to add the metrics to. Default: its global registry. */
  readonly register?: Registry;
  /** Upper bounds of the histogram's buckets, in seconds. Default: 1 ms to 30 s. */
  readonly buckets?: readonly number[];
}

const defaultBuckets = [0.001, 0.003, 0.01, 0.03, 0.1, 0.3, 1, 3, 10, 30];

const rules = new ComponentRules<MetricsOptions>(
  "metrics",
  { register: Kind.object, buckets: Kind.any },
  { registry: hint("use register") },
);

/**
 * Returns middleware that records the histogram `micro_call_seconds{side,service,endpoint,code}`
 * and the gauge `micro_calls_running{side,service,endpoint}`. A stream is measured until it ends.
 * Several instances can share one `register`.
 */
export function metrics(options: MetricsOptions = {}): Middleware {
  const { register: registry = register, buckets = defaultBuckets } = rules.read(options);
  const labels = ["side", "service", "endpoint"];
  const seconds =
    (registry.getSingleMetric("micro_call_seconds") as Histogram | undefined) ??
    new Histogram({
      name: "micro_call_seconds",
      help: "Duration of service calls in seconds, by status code",
      labelNames: [...labels, "code"],
      buckets: [...buckets],
      registers: [registry],
    });
  const running =
    (registry.getSingleMetric("micro_calls_running") as Gauge | undefined) ??
    new Gauge({
      name: "micro_calls_running",
      help: "Number of service calls in flight",
      labelNames: labels,
      registers: [registry],
    });

  return (call, next) => {
    const { side, service, endpoint } = call;
    const name = { side, service, endpoint };
    running.inc(name);
    const stop = seconds.startTimer(name);
    return untilEnded(call, next, (error) => {
      running.dec(name);
      stop({ code: codeNameOf(error) });
    });
  };
}
