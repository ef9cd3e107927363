// Publishes the gRPC server's counters by method and status, under the names that
// go-grpc-prometheus uses.

import type { Labels, MetricRegistry, Sample } from "../../../base/metrics/metric-registry.ts";
import type { MethodStats } from "../../../rpc/grpc/server/method-table.ts";
import type { GrpcServer } from "../../../rpc/grpc/server/server.ts";
import type { MethodInfo, MethodKind } from "../../../rpc/grpc/types.ts";

type MethodSource = Pick<GrpcServer, "methodStats">;

export function registerGrpcMetrics(registry: MetricRegistry, server: MethodSource): void {
  const counter = (name: string, help: string, read: (stats: MethodStats) => number) =>
    registry.labelled("counter", name, help, () => samples(server, read));
  counter("grpc_server_started_total", "Calls started.", (stats) => stats.started);
  counter(
    "grpc_server_msg_received_total",
    "Messages received.",
    (stats) => stats.messagesReceived,
  );
  counter("grpc_server_msg_sent_total", "Messages sent.", (stats) => stats.messagesSent);
  registry.labelled(
    "counter",
    "grpc_server_handled_total",
    "Calls completed, by status code.",
    () => handledSamples(server),
  );
}

/**
 * Yields a sample for every method, including those never called, so that alerts find the series.
 */
function* samples(server: MethodSource, read: (stats: MethodStats) => number): Iterable<Sample> {
  for (const { method, stats } of server.methodStats()) yield [labelsOf(method), read(stats)];
}

/**
 * Yields a sample for every status code. If a series first appeared with a failure, `rate()` would
 * miss that failure.
 */
function* handledSamples(server: MethodSource): Iterable<Sample> {
  for (const { method, stats } of server.methodStats()) {
    for (const [code, name] of codeNames.entries()) {
      yield [{ grpc_code: name, ...labelsOf(method) }, stats.handled[code] ?? 0];
    }
  }
}

export function labelsOf(method: MethodInfo): Labels {
  return {
    grpc_method: method.name,
    grpc_service: method.service,
    grpc_type: typeNames[method.kind],
  };
}

/** grpc-go's names for the status codes, indexed by code. */
const codeNames = [
  "OK",
  "Canceled",
  "Unknown",
  "InvalidArgument",
  "DeadlineExceeded",
  "NotFound",
  "AlreadyExists",
  "PermissionDenied",
  "ResourceExhausted",
  "FailedPrecondition",
  "Aborted",
  "OutOfRange",
  "Unimplemented",
  "Internal",
  "Unavailable",
  "DataLoss",
  "Unauthenticated",
] as const;

const typeNames: Readonly<Record<MethodKind, string>> = {
  unary: "unary",
  "client-stream": "client_stream",
  "server-stream": "server_stream",
  bidi: "bidi_stream",
};
