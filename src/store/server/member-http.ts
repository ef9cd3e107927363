// Assembles a member's HTTP endpoints: health, metrics, version, the JSON gateway and the admin
// endpoints.

import { type Logger, silentLogger } from "../../base/log/logger.ts";
import { MetricRegistry } from "../../base/metrics/metric-registry.ts";
import type { DiskMonitor } from "../../io/disk/disk-monitor.ts";
import type { Clock } from "../../io/time/clock.ts";
import type { GrpcServer } from "../../rpc/grpc/server/server.ts";
import type { CallAudit } from "../api/audit/call-audit.ts";
import type { Callers } from "../api/auth/callers.ts";
import type { CrossSiteGuard } from "../api/cross-site/cross-site-guard.ts";
import { Gateway } from "../api/gateway/gateway.ts";
import { adminEndpoints } from "../api/http/admin-endpoint.ts";
import { debugVarsEndpoint, debugVarsPath } from "../api/http/debug-vars.ts";
import { healthSourceOf, openingHealth } from "../api/http/health-source.ts";
import { HttpRouter, type HttpRouterOptions, type Versions } from "../api/http/http-router.ts";
import { logLevelEndpoint, logLevelPath } from "../api/http/log-level-endpoint.ts";
import type { MetricsHistory } from "../api/http/metrics-history.ts";
import { profileEndpoints } from "../api/http/profile-endpoints.ts";
import { registerDiskStall } from "../api/metrics/member-metrics.ts";
import { registerProcessMetrics } from "../api/metrics/process-metrics.ts";
import { loggableArguments } from "../config/flags/loggable-settings.ts";
import type { ServerConfig } from "../config/server-config.ts";
import type { MemberReplica } from "../member/replica/member-replica.ts";
import type { MemberGate } from "./member-gate.ts";

export interface MemberHttpDependencies {
  readonly replica: MemberReplica;
  readonly gate: MemberGate;
  readonly config: ServerConfig;
  readonly log: Logger;
  readonly clock: Clock;
  readonly registry: MetricRegistry;
  readonly history: MetricsHistory;
  readonly grpc: GrpcServer;
  readonly callers: Callers;
  readonly crossSite: CrossSiteGuard;
  readonly audit: CallAudit | undefined;
}

export function memberHttp(dependencies: MemberHttpDependencies): HttpRouter {
  const { replica, gate, config, log, registry, grpc, callers } = dependencies;
  const profiles = config.enablePprof ? adminEndpoints(callers, profileEndpoints()) : [];
  const administration = [[logLevelPath, logLevelEndpoint(log, callers)] as const, ...profiles].map(
    ([path, endpoint]) => [path, dependencies.crossSite.wrapEndpoint(endpoint)] as const,
  );
  const options: HttpRouterOptions = {
    health: healthSourceOf(replica, config.member.electionTimeoutMs * 2 + 5000, gate),
    registry,
    repairStatus: gate.repairStatus,
    certificates: gate.certificates,
    memberName: config.member.name,
    versions: () => versionsOf(replica),
    gateway: config.enableGrpcGateway ? new Gateway(grpc) : undefined,
    refusesCommonNames: () => config.tls.clientCertAuth && replica.auth.enabled,
    extraEndpoints: new Map([
      [debugVarsPath, debugVarsEndpoint(replica, () => loggableArguments(process.argv))],
      ["/metrics/history", dependencies.history.endpoint],
      ...administration,
    ]),
    audit: dependencies.audit,
    auditedPaths: administration.map(([path]) => path),
    log,
    ...config.http,
  };
  return new HttpRouter(options, dependencies.clock);
}

/** Returns the health and metrics endpoints of a member that is opening or repairing its data. */
export function httpWithoutReplica(
  config: ServerConfig,
  gate: MemberGate,
  diskMonitor: DiskMonitor | undefined,
): HttpRouter {
  const registry = new MetricRegistry();
  registerProcessMetrics(registry, Date.now() / 1000 - process.uptime());
  if (diskMonitor) registerDiskStall(registry, diskMonitor);
  const health = openingHealth(gate, diskMonitor);
  const { repairStatus, certificates } = gate;
  const about = { repairStatus, certificates, memberName: config.member.name };
  return new HttpRouter({ health, registry, ...about, log: silentLogger, ...config.http });
}

export function versionsOf(replica: MemberReplica): Versions {
  const { version, storageVersion } = replica.status();
  const cluster = replica.clusterVersion === "" ? "not_decided" : replica.clusterVersion;
  return { server: version, cluster, storage: storageVersion };
}
