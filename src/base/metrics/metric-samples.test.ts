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
