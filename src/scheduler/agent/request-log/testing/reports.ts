// Builds the reports that a forwarder sends.

import {
  latencyBoundsMs,
  type RequestRecord,
  type RequestReport,
} from "../../../shared/model/request-reports.ts";

/** Each record defaults to a successful `GET /` that has just ended. */
export function reportOf(worker: string, parts: readonly Partial<RequestRecord>[]): RequestReport {
  const request = { at: Date.now(), method: "GET", host: "shop.test", path: "/", visitor: "::1" };
  const records = parts.map((part) => ({
    ...request,
    status: part.cause ? 502 : 200,
    latencyMs: 4,
    bytes: 2,
    ...part,
  }));
  const buckets = records.map((it) => latencyBoundsMs.filter((ms) => ms < it.latencyMs).length);
  const latencies = Array.from(
    { length: latencyBoundsMs.length + 1 },
    (_, bucket) => buckets.filter((it) => it === bucket).length,
  );
  const failures = records.filter(({ cause }) => cause).length;
  return { worker, requests: records.length, failures, latencies, records };
}
