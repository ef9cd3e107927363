// Tests the rates and percentiles of a site's traffic.
import { expect, test } from "vitest";
import { reportOf } from "../../agent/request-log/testing/reports.ts";
import { trafficView } from "./traffic-view.ts";

test("sums the agents' histograms, and rates the current step by its elapsed time", () => {
  const point = (at: number, count: number, record: object) => ({
    ...reportOf("shop", Array(count).fill(record)),
    at,
  });
  const points = [
    point(0, 9, {}),
    point(6_000_000, 147, { latencyMs: 4 }),
    point(6_000_000, 3, { latencyMs: 99_000, cause: "timeout" }),
    point(6_030_000, 50, { latencyMs: 25 }),
  ];
  const view = trafficView({ points, missing: [] }, "hour", 6_035_000);
  expect(view.requestsPerSecond.slice(-3)).toEqual([10, 0, 10]);
  expect(view.failuresPerSecond.slice(-3)).toEqual([0.2, 0, 0]);
  expect(view.p50Ms.slice(-3)).toEqual([4, null, 25]);
  expect(view.p99Ms.slice(-3)).toEqual([60_000, null, 30]);
  expect(view.total).toMatchObject({ requests: 200, failures: 3 });
});
