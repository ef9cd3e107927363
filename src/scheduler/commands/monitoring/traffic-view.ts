// Computes rates and latency percentiles from the traffic histories of any number of agents.

import { stepOf, type UsageSpan, usageSpans } from "../../shared/model/agent-requests.ts";
import { latencyBoundsMs } from "../../shared/model/request-reports.ts";
import { addPoints, type TrafficPoint } from "../../shared/model/traffic-points.ts";
import type { TrafficSummary, TrafficView } from "../api/monitoring-api.ts";

export interface TrafficHistory {
  readonly points: readonly TrafficPoint[];
  /** The agents whose points are not included. */
  readonly missing: string[];
}

/** Agents receive one report per second, so a rate over a shorter time would be too high. */
const minPeriodMs = 1_000;

export function trafficView(history: TrafficHistory, span: UsageSpan, now: number): TrafficView {
  const { stepMs, steps } = usageSpans[span];
  const sums = new Map<number, TrafficPoint>();
  for (const point of history.points) sums.set(point.at, addPoints(sums.get(point.at), point));
  const first = stepOf(now, span) - (steps - 1) * stepMs;
  const at = Array.from({ length: steps }, (_, step) => first + step * stepMs);
  const rates = (count: "requests" | "failures") =>
    at.map((begin) => rateOf(sums.get(begin)?.[count] ?? 0, Math.min(stepMs, now - begin)));
  const percentiles = (share: number) => at.map((begin) => percentileOf(sums.get(begin), share));
  return {
    stepMs,
    at,
    requestsPerSecond: rates("requests"),
    failuresPerSecond: rates("failures"),
    p50Ms: percentiles(0.5),
    p99Ms: percentiles(0.99),
    total: trafficSummary(history, first, now),
  };
}

/** Sums the steps that begin at `since` or later. */
export function trafficSummary(
  { points, missing }: TrafficHistory,
  since: number,
  now: number,
): TrafficSummary {
  const sum = points
    .filter(({ at }) => at >= since)
    .reduce<TrafficPoint | undefined>(addPoints, undefined);
  const { requests = 0, failures = 0 } = sum ?? {};
  return {
    since,
    requests,
    failures,
    requestsPerSecond: rateOf(requests, now - since),
    p50Ms: percentileOf(sum, 0.5),
    p99Ms: percentileOf(sum, 0.99),
    missing,
  };
}

function rateOf(count: number, periodMs: number): number {
  return Number(((1_000 * count) / Math.max(periodMs, minPeriodMs)).toPrecision(3));
}

/** Interpolates within the bucket. The last bucket has no upper bound, and yields its lower one. */
function percentileOf(point: TrafficPoint | undefined, share: number): number | null {
  const counts = point?.latencies ?? [];
  let rank = share * counts.reduce((sum, count) => sum + count, 0);
  for (const [bucket, count] of counts.entries()) {
    if (count > 0 && rank <= count) {
      const lowMs = latencyBoundsMs[bucket - 1] ?? 0;
      const highMs = latencyBoundsMs[bucket] ?? lowMs;
      return Number((lowMs + ((highMs - lowMs) * rank) / count).toPrecision(2));
    }
    rank -= count;
  }
  return null;
}
