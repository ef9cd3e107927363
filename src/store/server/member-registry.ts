// Registers the metrics that a member serves on /metrics. The peer network's metrics are added
// separately.

import type { Logger } from "../../base/log/logger.ts";
import { MetricRegistry } from "../../base/metrics/metric-registry.ts";
import type { GrpcServer } from "../../rpc/grpc/server/server.ts";
import { type CallTimes, registerClientMetrics } from "../api/metrics/call-times.ts";
import { registerGrpcMetrics } from "../api/metrics/grpc-metrics.ts";
import { registerLogMetrics } from "../api/metrics/log-metrics.ts";
import { registerMemberMetrics } from "../api/metrics/member-metrics.ts";
import { registerPlaceholderMetrics } from "../api/metrics/placeholder-metrics.ts";
import { registerProcessMetrics } from "../api/metrics/process-metrics.ts";
import { registerRuntimeMetrics } from "../api/metrics/runtime-metrics.ts";
import type { WatchService } from "../api/watch/watch-service.ts";
import type { MemberReplica } from "../member/replica.ts";

export function memberRegistry(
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
