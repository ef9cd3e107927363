// Latency histograms of unary calls, both under etcd's request types and by gRPC method. The clock
// is read once per turn of the event loop, so a call that finishes within its turn is recorded as
// zero.

import { exponentialBounds, Histogram } from "../../../base/metrics/instruments.ts";
import type {
  HistogramSample,
  MetricRegistry,
  Sample,
} from "../../../base/metrics/metric-registry.ts";
import { Status, type StatusCode } from "../../../base/status.ts";
import type { GrpcServer } from "../../../rpc/grpc/server/server.ts";
import type { ServerCall } from "../../../rpc/grpc/server-types.ts";
import type { MethodInfo } from "../../../rpc/grpc/types.ts";
import { rulesOf } from "../rpc-methods.ts";
import { labelsOf } from "./grpc-metrics.ts";

const secondsBounds = exponentialBounds(0.001, 2, 14);
const rangeBounds = exponentialBounds(0.0001, 2, 20);
const hashBounds = exponentialBounds(0.01, 2, 15);
const handlingBounds = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10];

interface Times {
  readonly succeeded: Histogram;
  readonly failed: Histogram;
}

interface MethodTimes {
  readonly handling: Histogram;
  readonly request: Times | undefined;
  /** The histograms dedicated to this method, if etcd has any. */
  readonly own: Times | undefined;
}

export class CallTimes {
  readonly #isExtensive: boolean;
  readonly #byMethod = new Map<MethodInfo, MethodTimes>();
  readonly #own = {
    range: timesWith(rangeBounds),
    hash: timesWith(hashBounds),
    hashKv: timesWith(hashBounds),
  };

  /** If `isExtensive` is true, every unary method has a series even before its first call. */
  constructor(isExtensive: boolean) {
    this.#isExtensive = isExtensive;
  }

  readonly observe = (call: ServerCall, tookMs: number, code: StatusCode): void => {
    const seconds = tookMs / 1000;
    const { handling, request, own } = this.#timesOf(call.method);
    handling.observe(seconds);
    (code === Status.OK ? request?.succeeded : request?.failed)?.observe(seconds);
    (code === Status.OK ? own?.succeeded : own?.failed)?.observe(seconds);
  };

  /** Registers the histograms. Call it after all methods have been added to the server. */
  register(registry: MetricRegistry, server: Pick<GrpcServer, "methodStats">): void {
    for (const { method } of server.methodStats()) {
      const isShown = this.#isExtensive
        ? method.kind === "unary"
        : rulesOf(method.path).metrics.requestType !== undefined;
      if (isShown) this.#timesOf(method);
    }
    const { range, hash, hashKv } = this.#own;
    registry.labelledHistogram(
      "etcd_server_request_duration_seconds",
      "Latency of requests, by type.",
      () => this.#requestSamples(),
    );
    registry.labelledHistogram(
      "etcd_server_range_duration_seconds",
      "Latency of Range requests.",
      () => samplesOf(range, {}),
    );
    registry.histogram(
      "etcd_mvcc_hash_duration_seconds",
      "Latency of Hash requests.",
      hash.succeeded,
    );
    registry.histogram(
      "etcd_mvcc_hash_rev_duration_seconds",
      "Latency of HashKV requests.",
      hashKv.succeeded,
    );
    registry.labelledHistogram(
      "grpc_server_handling_seconds",
      "Latency of unary gRPC calls, by method.",
      () => Array.from(this.#byMethod, ([method, { handling }]) => [labelsOf(method), handling]),
    );
  }

  #timesOf(method: MethodInfo): MethodTimes {
    let times = this.#byMethod.get(method);
    if (times === undefined) {
      const { requestType, histogram } = rulesOf(method.path).metrics;
      times = {
        handling: new Histogram(handlingBounds),
        request: requestType === undefined ? undefined : timesWith(secondsBounds),
        own: histogram === undefined ? undefined : this.#own[histogram],
      };
      this.#byMethod.set(method, times);
    }
    return times;
  }

  *#requestSamples(): Iterable<HistogramSample> {
    for (const [{ path }, { request }] of this.#byMethod) {
      const type = rulesOf(path).metrics.requestType ?? "";
      if (request !== undefined) yield* samplesOf(request, { type });
    }
  }
}

/** Registers the gRPC server's counters of client calls and bytes. */
export function registerClientMetrics(
  registry: MetricRegistry,
  server: Pick<GrpcServer, "clientCalls" | "methodStats">,
): void {
  registry.labelled(
    "counter",
    "etcd_server_client_requests_total",
    "Client calls, by client API version.",
    () =>
      [...server.clientCalls()].flatMap(([version, calls]): Sample[] => {
        const labels = (type: string) => ({ client_api_version: version, type });
        const samples: Sample[] = [
          [labels("unary"), calls.unary],
          [labels("stream"), calls.stream],
        ];
        return samples.filter(([, count]) => count > 0);
      }),
  );
  const bytes = (field: "bytesReceived" | "bytesSent") => () => {
    let sum = 0;
    for (const { stats } of server.methodStats()) sum += stats[field];
    return sum;
  };
  registry.counter(
    "etcd_network_client_grpc_received_bytes_total",
    "Bytes of gRPC messages received from clients.",
    bytes("bytesReceived"),
  );
  registry.counter(
    "etcd_network_client_grpc_sent_bytes_total",
    "Bytes of gRPC messages sent to clients.",
    bytes("bytesSent"),
  );
}

function timesWith(bounds: readonly number[]): Times {
  return { succeeded: new Histogram(bounds), failed: new Histogram(bounds) };
}

function* samplesOf(times: Times, labels: Readonly<Record<string, string>>) {
  yield [{ success: "false", ...labels }, times.failed] as const;
  yield [{ success: "true", ...labels }, times.succeeded] as const;
}
