// Assembles the services of one member: the gRPC services, the HTTP endpoints and the native
// protocol.

import type { Logger } from "../../base/log/logger.ts";
import { MetricRegistry } from "../../base/metrics/metric-registry.ts";
import type { HistorySample } from "../../base/metrics/metric-samples.ts";
import type { GrpcServer } from "../../rpc/grpc/server/server.ts";
import type { OpenSession } from "../../rpc/native/native-session.ts";
import { AuditLog } from "../api/audit/audit-log.ts";
import type { HttpRouter } from "../api/http/http-router.ts";
import { MetricsHistory } from "../api/http/metrics-history.ts";
import { type CallTimes, registerClientMetrics } from "../api/metrics/call-times.ts";
import { registerGrpcMetrics } from "../api/metrics/grpc-metrics.ts";
import { registerLogMetrics, registerMemberMetrics } from "../api/metrics/member-metrics.ts";
import { registerPlaceholderMetrics } from "../api/metrics/placeholder-metrics.ts";
import { registerProcessMetrics } from "../api/metrics/process-metrics.ts";
import { registerRuntimeMetrics } from "../api/metrics/runtime-metrics.ts";
import { SlowRequests } from "../api/metrics/slow-requests.ts";
import type { WatchService } from "../api/watch/watch-service.ts";
import type { ServerConfig } from "../config/server-config.ts";
import type { MemberOptions } from "../member/open-member.ts";
import type { MemberReplica } from "../member/replica/member-replica.ts";
import type { MemberGate } from "./member-gate.ts";
import {
  type GrpcDependencies,
  type MemberGrpc,
  maxMessageBytes,
  memberGrpc,
} from "./member-grpc.ts";
import { memberHttp } from "./member-http.ts";
import { NativeKv } from "./native/native-kv.ts";
import { MemberSession } from "./native/native-session.ts";

export interface MemberServices
  extends Pick<MemberGrpc, "grpc" | "callers" | "endStreams" | "closeTracing"> {
  readonly http: HttpRouter;
  readonly registry: MetricRegistry;
  readonly openNative: OpenSession;
  readonly sequences: Pick<MemberReplica["sequences"], "position">;
}

export interface ServiceDependencies extends GrpcDependencies {
  readonly gate: MemberGate;
  readonly member: MemberOptions;
  readonly samples: HistorySample[];
}

/** `ended` aborts when the member stops serving from `replica`. */
export function memberServices(
  replica: MemberReplica,
  ended: AbortSignal,
  config: ServerConfig,
  dependencies: ServiceDependencies,
): MemberServices {
  const { gate, log, clock, samples } = dependencies;
  const slow = new SlowRequests(config.slowRequests, {
    pauses: replica.metrics.pauses,
    clock,
    log,
    ended,
  });
  const parts = memberGrpc(replica, ended, config, dependencies, slow);
  const { grpc, callers, limits, watch, times, closeTracing } = parts;
  const registry = memberRegistry(replica, grpc, watch, times, log);
  slow.register(registry);
  AuditLog.register(registry, dependencies.auditLog);
  const history = new MetricsHistory({ registry, clock, samples });
  const kv = new NativeKv({ replica, callers, limits });
  const native = { ...parts, kv, replica, maxPayloadBytes: maxMessageBytes(config) };
  return {
    grpc,
    openNative: (peer) => new MemberSession(native, peer),
    registry,
    callers,
    sequences: replica.sequences,
    http: memberHttp({ ...parts, replica, gate, config, log, clock, registry, history }),
    endStreams: () => {
      parts.endStreams();
      history.close();
    },
    closeTracing,
  };
}

/**
 * Registers the metrics that a member serves on /metrics. The peer network's metrics are added
 * separately.
 */
function memberRegistry(
  replica: MemberReplica,
  grpc: GrpcServer,
  watch: WatchService,
  times: CallTimes,
  log: Logger,
): MetricRegistry {
  const registry = new MetricRegistry();
  registerMemberMetrics(registry, replica, watch);
  registerGrpcMetrics(registry, grpc);
  registerClientMetrics(registry, grpc);
  times.register(registry, grpc);
  registerPlaceholderMetrics(registry);
  registerLogMetrics(registry, log);
  registerRuntimeMetrics(registry);
  registerProcessMetrics(registry, Date.now() / 1000 - process.uptime());
  return registry;
}
