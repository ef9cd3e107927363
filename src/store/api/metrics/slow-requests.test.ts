import { expect, onTestFinished, test } from "vitest";
import { MetricRegistry } from "../../../base/metrics/metric-registry.ts";
import { Status } from "../../../base/status.ts";
import { recordingLogger } from "../../../base/testing/recording-logger.ts";
import { ManualClock } from "../../../io/testing/manual-clock.ts";
import type { ServerCall } from "../../../rpc/grpc/server-types.ts";
import { Pauses } from "../../member/metrics/pauses.ts";
import { SlowRequests } from "./slow-requests.ts";

const call = { peer: { address: "127.0.0.1:1" }, method: { path: "/etcdserverpb.KV/Put" } };

/** Reports 1,000 calls that arrived a millisecond apart and waited for the same WAL write. */
function reportBacklog() {
  const [pauses, clock, registry] = [new Pauses(), new ManualClock(5000), new MetricRegistry()];
  const { logger: log, lines } = recordingLogger();
  const ending = new AbortController();
  onTestFinished(() => ending.abort());
  const slow = new SlowRequests({ keyLevels: 2 }, { pauses, clock, log, ended: ending.signal });
  slow.register(registry);
  const report = (tookMs: number) => slow.report(call as ServerCall, tookMs, Status.OK);
  pauses.record("wal-sync", 0, 5000);
  for (let at = 0; at < 1000; at++) report(5000 - at);
  clock.advance(2000);
  return { pauses, clock, registry, lines, report };
}

test("a backlog is counted in full, and all but its first calls share one summary", () => {
  const { clock, registry, lines, report } = reportBacklog();
  expect(registry.expose()).toContain('requests_total{cause="wal-sync",during="none"} 1000\n');
  expect(lines("request stats").length).toBe(10);
  expect(lines("request stats")[0]).toMatchObject({
    "start time": new Date(clock.wallNow() - 7000).toISOString(),
    "time spent": "5s",
  });
  clock.advance(10_000);
  expect(lines("more requests")).toMatchObject([
    {
      requests: 990,
      slowest: "4.99s",
      cause: "wal-sync",
      top: [{ host: "127.0.0.1", method: call.method.path, requests: 990 }],
    },
  ]);
  report(400);
  clock.advance(10);
  expect(lines("request stats")[10]).toMatchObject({ cause: "other", suppressed: 990 });
});

test("the calls of a backlog share one scan of the pauses", () => {
  expect(reportBacklog().pauses.scannedSlots).toBe(5000 + 999);
});
