// The format of a site's traffic history. It has the same steps as the usage history. Latencies are
// kept as histograms, because percentiles cannot be summed across steps or agents.

import { z } from "zod";
import { requestReportSchema } from "./request-reports.ts";

/** The requests that ended in the step that begins at `at`. Steps without requests have no point. */
export const trafficPointsSchema = z
  .array(
    requestReportSchema
      .pick({ requests: true, failures: true, latencies: true })
      .extend({ at: z.number() }),
  )
  .max(1000);

export type TrafficPoint = z.output<typeof trafficPointsSchema>[number];

/** Returns the sum of two points, with the time of the second. */
export function addPoints(sum: TrafficPoint | undefined, point: TrafficPoint): TrafficPoint {
  return {
    at: point.at,
    requests: point.requests + (sum?.requests ?? 0),
    failures: point.failures + (sum?.failures ?? 0),
    latencies: point.latencies.map((count, bucket) => count + (sum?.latencies[bucket] ?? 0)),
  };
}
