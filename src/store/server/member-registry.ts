// The metrics of a member, all that /metrics shows but what its listeners and its network add.

import { readProcessStats } from "../../io/runtime/process-stats.ts";
import type { GrpcServer } from "../../rpc/grpc/server/server.ts";
import { registerAbsentMetrics } from "../api/absent-metrics.ts";
import { type CallTimes, registerClientMetrics } from "../api/call-times.ts";
import { registerGrpcMetrics } from "../api/grpc-metrics.ts";
import { registerMemberMetrics } from "../api/member-metrics.ts";
import { MetricRegistry } from "../api/metrics.ts";
import { registerProcessMetrics } from "../api/process-metrics.ts";
import { registerRuntimeMetrics } from "../api/runtime-metrics.ts";
import type { WatchService } from "../api/watch.ts";
import type { MemberReplica } from "../member/replica.ts";

export function memberRegistry(
  replica: MemberReplica,
  grpc: GrpcServer,
  watch: WatchService,
  times: CallTimes,
): MetricRegistry {
  const registry = new MetricRegistry();
  registerMemberMetrics(registry, {
    replica,
    metrics: replica.metrics,
    pendingProposals: () => replica.pendingProposals,
    watchers: () => ({
      streams: watch.streamCount,
      watchers: replica.watchHub.watcherCount,
      slow: replica.watchHub.slowWatcherCount,
    }),
  });
  registerGrpcMetrics(registry, grpc);
  registerClientMetrics(registry, grpc);
  times.register(registry, grpc);
  registerAbsentMetrics(registry);
  registerRuntimeMetrics(registry);
  registerProcessMetrics(registry, Date.now() / 1000 - process.uptime(), readProcessStats);
  return registry;
}
