import { expect, test } from "vitest";
import { quantile, readMetrics, sampleBetween } from "./metric-samples.ts";

const page = (puts: number, slow: number, cpu: number) => `# HELP x
etcd_server_request_duration_seconds_bucket{success="true",type="Put",le="0.001"} ${puts}
etcd_server_request_duration_seconds_bucket{success="true",type="Put",le="0.002"} ${puts + slow}
etcd_server_request_duration_seconds_bucket{success="true",type="Put",le="+Inf"} ${puts + slow}
etcd_server_request_duration_seconds_bucket{success="true",type="ClusterVersionSet",le="+Inf"} 7
process_cpu_seconds_total ${cpu}
process_resident_memory_bytes 1.5e+08
`;

test("two readings give rates and quantiles, and one reading gives only gauges", () => {
  const first = readMetrics(page(10, 0, 1), 1_000);
  const second = readMetrics(page(109, 1, 1.5), 3_000);
  expect(sampleBetween(first, second)).toMatchObject({
    writes: 50,
    reads: 0,
    cpu: 0.25,
    memoryBytes: 1.5e8,
    writeMs50: 0.505,
    writeMs99: 1,
  });
  const alone = { writes: null, writeMs99: null, cpu: null, memoryBytes: 1.5e8 };
  expect(sampleBetween(undefined, first)).toMatchObject(alone);
});

test("a restarted member has a null rate instead of a negative one", () => {
  const before = readMetrics(page(1000, 0, 50), 0);
  const after = readMetrics(page(20, 0, 0.1), 2_000);
  expect(sampleBetween(before, after)).toMatchObject({ writes: 10, cpu: null });
});

test("an empty histogram has no quantile", () => {
  expect(quantile(new Map([[Number.POSITIVE_INFINITY, 0]]), 0.5)).toBeUndefined();
});

test("pauses and slow requests become numeric fields for the causes that occurred", () => {
  const causes = (gcSeconds: number, slow: number) => `portal_pause_seconds_total{cause="peer"} 3
portal_pause_seconds_total{cause="gc"} ${gcSeconds}
portal_slow_requests_total{cause="wal-sync",during="none"} ${slow}
portal_slow_requests_total{cause="wal-sync",during="flush"} ${slow}
`;
  const sample = sampleBetween(readMetrics(causes(1, 0), 0), readMetrics(causes(1.5, 4), 2_000));
  expect(Object.entries(sample).filter(([, value]) => value !== null)).toEqual([
    ["paused gc", 0.25],
    ["slow wal-sync", 4],
  ]);
});

test("pauses that began before the earlier reading fill at most the interval", () => {
  const paused = (seconds: number) => `portal_pause_seconds_total{cause="peer"} ${3 * seconds}
portal_pause_seconds_total{cause="gc"} ${seconds}
portal_slow_requests_total{cause="gc",during="none"} ${10 * seconds}
`;
  const sample = sampleBetween(readMetrics(paused(0), 0), readMetrics(paused(1), 2_000));
  expect(sample).toMatchObject({ "paused peer": 0.75, "paused gc": 0.25, "slow gc": 5 });
});
