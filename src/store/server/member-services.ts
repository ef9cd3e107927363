// Assembles the services of one member: the gRPC services, the HTTP endpoints and the native
// protocol.

import type { Logger } from "../../base/log/logger.ts";
import { MetricRegistry } from "../../base/metrics/metric-registry.ts";
import type { HistorySample } from "../../base/metrics/metric-samples.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { HealthService } from "../../rpc/grpc/server/health.ts";
import { GrpcServer } from "../../rpc/grpc/server/server.ts";
import type { GrpcServerOptions } from "../../rpc/grpc/server/server-options.ts";
import type { ServerInterceptor } from "../../rpc/grpc/server-types.ts";
import type { OpenSession } from "../../rpc/native/native-session.ts";
import { EtcdErrors, outOfService } from "../../wire/errors.ts";
import { ElectionDefinition } from "../../wire/generated/election.ts";
import { LockDefinition } from "../../wire/generated/lock.ts";
import {
  AuthDefinition,
  ClusterDefinition,
  MaintenanceDefinition,
} from "../../wire/generated/rpc.ts";
import { MemberActivity } from "../api/activity/member-activity.ts";
import { ClusterService } from "../api/admin/cluster-service.ts";
import { MaintenanceService } from "../api/admin/maintenance-service.ts";
import { scrubHandler } from "../api/admin/scrub-handler.ts";
import { AuditLog } from "../api/audit/audit-log.ts";
import { CallAudit } from "../api/audit/call-audit.ts";
import { AuthGuard } from "../api/auth/auth-guard.ts";
import type { CallerSource, Callers } from "../api/auth/callers.ts";
import type { PostToPeer } from "../api/auth/login-relay.ts";
import { ClusterGuard } from "../api/cluster-guard.ts";
import { electionService, lockService } from "../api/concurrency/queue-services.ts";
import { CrossSiteGuard } from "../api/cross-site/cross-site-guard.ts";
import type { HttpRouter } from "../api/http/http-router.ts";
import { MetricsHistory } from "../api/http/metrics-history.ts";
import { KvService } from "../api/kv/kv-service.ts";
import { WriteOrder } from "../api/kv/write-order.ts";
import { LeaseService } from "../api/lease/lease-service.ts";
import { InFlight } from "../api/limits/in-flight.ts";
import { LimitsGuard } from "../api/limits/limits-guard.ts";
import { LongRanges } from "../api/limits/long-ranges.ts";
import { loadHandler } from "../api/load/load-handler.ts";
import { CallTimes, registerClientMetrics } from "../api/metrics/call-times.ts";
import { registerGrpcMetrics } from "../api/metrics/grpc-metrics.ts";
import { registerLogMetrics, registerMemberMetrics } from "../api/metrics/member-metrics.ts";
import { registerPlaceholderMetrics } from "../api/metrics/placeholder-metrics.ts";
import { registerProcessMetrics } from "../api/metrics/process-metrics.ts";
import { registerRuntimeMetrics } from "../api/metrics/runtime-metrics.ts";
import { SlowRequests } from "../api/metrics/slow-requests.ts";
import { ServiceGuard } from "../api/service-guard.ts";
import { WatchService } from "../api/watch/watch-service.ts";
import type { JwtSettings } from "../config/auth-token.ts";
import { FileReloader } from "../config/file-reloader.ts";
import type { LimitsFile } from "../config/limits-file.ts";
import type { ServerConfig } from "../config/server-config.ts";
import type { MemberOptions } from "../member/open-member.ts";
import type { MemberReplica } from "../member/replica/member-replica.ts";
import { memberAuth } from "./member-auth.ts";
import type { MemberGate } from "./member-gate.ts";
import { memberHttp } from "./member-http.ts";
import { memberTracing } from "./member-tracing.ts";
import { NativeKv } from "./native/native-kv.ts";
import { MemberSession } from "./native/native-session.ts";

/**
 * etcd lets a gRPC message exceed --max-request-bytes by this much. The request's own size is
 * checked later.
 */
const messageOverheadBytes = 512 * 1024;

/** Returns the size limit of a gRPC message or a native payload. */
export function maxMessageBytes(config: ServerConfig): number {
  return config.kv.maxRequestBytes + messageOverheadBytes;
}

export interface MemberServices {
  readonly grpc: GrpcServer;
  readonly http: HttpRouter;
  readonly registry: MetricRegistry;
  readonly callers: Callers;
  readonly openNative: OpenSession;
  /** Ends long-lived streams, such as watches, that would otherwise block a drain. */
  endStreams(): void;
  /** Flushes the buffered spans. Call it after all calls have finished. */
  closeTracing(): Promise<void>;
}

/** The dependencies that outlive a replica and its services. */
export interface ServiceDependencies {
  readonly gate: MemberGate;
  readonly log: Logger;
  readonly clock: Clock;
  readonly tokenKeys: JwtSettings | undefined;
  readonly interceptors: readonly ServerInterceptor[];
  readonly network: { readonly post: PostToPeer } | undefined;
  readonly member: MemberOptions;
  readonly auditLog: AuditLog | undefined;
  readonly samples: HistorySample[];
  /** The last valid content of the file. */
  limitsFile: LimitsFile | undefined;
}

/** `ended` aborts when the member stops serving from `replica`. */
export function memberServices(
  replica: MemberReplica,
  ended: AbortSignal,
  config: ServerConfig,
  dependencies: ServiceDependencies,
): MemberServices {
  const { gate, log, clock, tokenKeys, interceptors, samples, limitsFile } = dependencies;
  const { electionTimeoutMs } = config.member;
  const guard = new ClusterGuard({ clock, electionTimeoutMs, replica: () => replica });
  const auth = memberAuth(replica, config, tokenKeys, log, clock, dependencies.network?.post);
  const { callers } = auth;
  const { http, advertiseClientUrls } = config;
  const crossSite = new CrossSiteGuard({ ...http, advertiseClientUrls }, { replica, callers });
  const maxPayloadBytes = maxMessageBytes(config);
  const times = new CallTimes(config.extensiveMetrics);
  const inFlight = new InFlight(config.inFlight);
  const rules = limitsFile && fileLimits(limitsFile, replica, callers, dependencies);
  const tracing = memberTracing(config.tracing, log);
  const causeOfFailure = (text: string) => causeOf(text, replica, config);
  const writeOrder = new WriteOrder();
  const watch = new WatchService(config.watch, { replica, clock, callers });
  const serviceGuard = new ServiceGuard(config.member, { replica, clock, watch });
  const guards = [
    serviceGuard,
    guard,
    new AuthGuard(callers, writeOrder),
    crossSite,
    ...(rules ? [rules.guard] : []),
    writeOrder,
  ];
  const slow = new SlowRequests(config.slowRequests, {
    pauses: replica.metrics.pauses,
    clock,
    log,
    ended,
  });
  const grpcOptions: GrpcServerOptions = {
    sharesContext: true,
    admission: inFlight,
    interceptors: [...(tracing ? [tracing.tracer] : []), ...interceptors, ...guards],
    maxReceiveMessageBytes: maxPayloadBytes,
    slowCalls: { thresholdMs: config.warnUnaryMs, report: slow.report, observe: times.observe },
    causeOfFailure,
    onHandlerError: (error, method) =>
      log.named("api/services").error("a handler failed", { method: method.path, error }),
  };
  const audit = callAudit(replica, callers, config, dependencies);
  const activity = new MemberActivity({ callers, audit, clock: slow.serverClock });
  const { tapsOf, turnClock } = activity;
  const grpc = new GrpcServer(grpcOptions, {
    clock: slow.serverClock,
    tapsOf,
    turnClock,
    beforeFailure: serviceGuard.beforeFailure,
  });
  const kvOptions = { ...config.kv, longRanges: new LongRanges(config.longRanges), writeOrder };
  new KvService(replica, kvOptions, callers).register(grpc);
  watch.register(grpc);
  const lease = new LeaseService(replica, clock, callers);
  lease.register(grpc);
  grpc.addRawUnary("/etcdserverpb.Maintenance/Scrub", scrubHandler(replica, ended));
  const load = { replica, callers, history: activity.history, watches: watch.watches };
  grpc.addRawUnary("/etcdserverpb.Maintenance/Load", loadHandler({ ...load, clock: systemClock }));
  grpc.addService(MaintenanceDefinition, new MaintenanceService(replica, log));
  grpc.addService(ClusterDefinition, new ClusterService(replica, callers));
  grpc.addService(AuthDefinition, auth.service);
  grpc.addService(LockDefinition, lockService(grpc, callers));
  grpc.addService(ElectionDefinition, electionService(grpc, callers));
  const health = new HealthService();
  health.register(grpc);
  const registry = memberRegistry(replica, grpc, watch, times, log);
  slow.register(registry);
  AuditLog.register(registry, dependencies.auditLog);
  const history = new MetricsHistory({ registry, clock, samples });
  const kv = new NativeKv({ replica, callers, limits: rules?.guard });
  const native = {
    grpc,
    kv,
    activity,
    callers,
    inFlight,
    replica,
    maxPayloadBytes,
    causeOfFailure,
  };
  return {
    grpc,
    openNative: (peer) => new MemberSession(native, peer),
    registry,
    callers,
    http: memberHttp({
      replica,
      gate,
      config,
      log,
      registry,
      history,
      grpc,
      callers,
      crossSite,
      audit,
    }),
    endStreams: () => {
      watch.close();
      lease.close();
      health.shutdown();
      guard.close();
      history.close();
      auth.close();
      rules?.close();
    },
    closeTracing: async () => tracing?.close(),
  };
}

function callAudit(
  replica: MemberReplica,
  callers: Callers,
  { audit, kv: { maxTxnOps } }: ServerConfig,
  { auditLog: log, clock, member: { requestTimeoutMs } }: ServiceDependencies,
): CallAudit | undefined {
  const options = { readPrefixes: audit?.readPrefixes ?? [], maxTxnOps, requestTimeoutMs };
  return log && new CallAudit(options, { log, replica, callers, clock });
}

/** Explains a status whose text is fixed. */
function causeOf(text: string, replica: MemberReplica, config: ServerConfig): string | undefined {
  if (text === EtcdErrors.noSpace.message) return noSpaceCause(replica, config);
  if (text !== outOfService.message) return undefined;
  const problem = replica.service.problem ?? "the member's disk has no room for this write";
  return `${problem}; use another member`;
}

/** A member that compacts when full has no history left when it refuses a write. */
function noSpaceCause(replica: MemberReplica, { member }: ServerConfig): string | undefined {
  const { fullDisk } = replica;
  if (!member.compactsWhenFull || replica.alarms().length > 0) return fullDisk;
  if (fullDisk) return `${fullDisk}; delete keys, or free space on that disk`;
  return `live data fills the quota of ${member.quotaBytes} bytes; delete keys, or raise the flag quota-backend-bytes; \`portal du\` shows the largest prefixes`;
}

/**
 * Returns a guard that enforces the file's rules and reloads them when the file changes. `close`
 * stops watching the file.
 */
function fileLimits(
  file: LimitsFile,
  replica: MemberReplica,
  callers: CallerSource,
  shared: ServiceDependencies,
): { readonly guard: LimitsGuard; close(): void } {
  const dependencies = { callers, store: replica.store, now: () => systemClock.now() };
  const guard = new LimitsGuard(file.rules, dependencies);
  const reloader = new FileReloader(
    file,
    (fresh) => {
      guard.setRules(fresh.rules);
      shared.limitsFile = fresh;
    },
    systemClock,
    shared.log.named("api/limits"),
    "limits",
  );
  return { guard, close: () => reloader.close() };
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
