// Assembles the gRPC server of one member, with its guards and services. The simulator serves its
// clients with this assembly too.

import type { Logger } from "../../base/log/logger.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import { HealthService } from "../../rpc/grpc/server/health.ts";
import { GrpcServer } from "../../rpc/grpc/server/server.ts";
import type { GrpcServerOptions } from "../../rpc/grpc/server/server-options.ts";
import type { ServerInterceptor } from "../../rpc/grpc/server-types.ts";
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
import type { AuditLog } from "../api/audit/audit-log.ts";
import { CallAudit } from "../api/audit/call-audit.ts";
import { AuthGuard } from "../api/auth/auth-guard.ts";
import type { CallerSource, Callers } from "../api/auth/callers.ts";
import type { PostToPeer } from "../api/auth/login-relay.ts";
import { ClusterGuard } from "../api/cluster-guard.ts";
import { electionService, lockService } from "../api/concurrency/queue-services.ts";
import { CrossSiteGuard } from "../api/cross-site/cross-site-guard.ts";
import { KvService } from "../api/kv/kv-service.ts";
import { LeaseService } from "../api/lease/lease-service.ts";
import { InFlight } from "../api/limits/in-flight.ts";
import { LimitsGuard } from "../api/limits/limits-guard.ts";
import { LongRanges } from "../api/limits/long-ranges.ts";
import { loadHandler } from "../api/load/load-handler.ts";
import { CallTimes } from "../api/metrics/call-times.ts";
import type { SlowRequests } from "../api/metrics/slow-requests.ts";
import { NumberedCalls } from "../api/numbered-calls.ts";
import { ServiceGuard } from "../api/service-guard.ts";
import { WatchService } from "../api/watch/watch-service.ts";
import type { JwtSettings } from "../config/auth-token.ts";
import { FileReloader } from "../config/file-reloader.ts";
import type { LimitsFile } from "../config/limits-file.ts";
import type { ServerConfig } from "../config/server-config.ts";
import type { MemberOptions } from "../member/open-member.ts";
import type { MemberReplica } from "../member/replica/member-replica.ts";
import { memberAuth } from "./member-auth.ts";
import { memberTracing } from "./member-tracing.ts";

/**
 * etcd lets a gRPC message exceed --max-request-bytes by this much. The request's own size is
 * checked later.
 */
const messageOverheadBytes = 512 * 1024;

/** Returns the size limit of a gRPC message or a native payload. */
export function maxMessageBytes(config: ServerConfig): number {
  return config.kv.maxRequestBytes + messageOverheadBytes;
}

/** The dependencies that outlive a replica and its services. */
export interface GrpcDependencies {
  readonly log: Logger;
  readonly clock: Clock;
  readonly tokenKeys: JwtSettings | undefined;
  readonly interceptors: readonly ServerInterceptor[];
  readonly network: { readonly post: PostToPeer } | undefined;
  readonly member: Pick<MemberOptions, "requestTimeoutMs">;
  readonly auditLog: AuditLog | undefined;
  /** The last valid content of the file. */
  limitsFile: LimitsFile | undefined;
}

/** The server, and the parts that the member's other protocols and its metrics share with it. */
export interface MemberGrpc {
  readonly grpc: GrpcServer;
  readonly callers: Callers;
  readonly crossSite: CrossSiteGuard;
  readonly limits: LimitsGuard | undefined;
  readonly inFlight: InFlight;
  readonly activity: MemberActivity;
  readonly audit: CallAudit | undefined;
  readonly watch: WatchService;
  readonly times: CallTimes;
  causeOfFailure(message: string): string | undefined;
  /** Ends long-lived streams, such as watches, that would otherwise block a drain. */
  endStreams(): void;
  /** Flushes the buffered spans. Call it after all calls have finished. */
  closeTracing(): Promise<void>;
}

/** `ended` aborts when the member stops serving from `replica`. */
export function memberGrpc(
  replica: MemberReplica,
  ended: AbortSignal,
  config: ServerConfig,
  dependencies: GrpcDependencies,
  slow: Pick<SlowRequests, "serverClock" | "report">,
): MemberGrpc {
  const { log, clock, tokenKeys, interceptors, limitsFile } = dependencies;
  const { electionTimeoutMs } = config.member;
  const guard = new ClusterGuard({ clock, electionTimeoutMs, replica: () => replica });
  const auth = memberAuth(replica, config, tokenKeys, log, clock, dependencies.network?.post);
  const { callers } = auth;
  const { http, advertiseClientUrls } = config;
  const crossSite = new CrossSiteGuard({ ...http, advertiseClientUrls }, { replica, callers });
  const times = new CallTimes(config.extensiveMetrics);
  const inFlight = new InFlight(config.inFlight);
  const rules = limitsFile && fileLimits(limitsFile, replica, callers, dependencies);
  const tracing = memberTracing(config.tracing, log);
  const causeOfFailure = (text: string) => causeOf(text, replica, config);
  const watch = new WatchService(config.watch, { replica, clock, callers });
  const serviceGuard = new ServiceGuard(config.member, { replica, clock, watch });
  const numberedCalls = new NumberedCalls({ replica, callers });
  const guards = [
    serviceGuard,
    guard,
    new AuthGuard(callers, replica.writeQueues),
    crossSite,
    numberedCalls,
    ...(rules ? [rules.guard] : []),
  ];
  const grpcOptions: GrpcServerOptions = {
    sharesContext: true,
    admission: inFlight,
    interceptors: [...(tracing ? [tracing.tracer] : []), ...interceptors, ...guards],
    maxReceiveMessageBytes: maxMessageBytes(config),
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
    beforeFailure: (call, message, code) => {
      numberedCalls.beforeFailure(call, code);
      serviceGuard.beforeFailure(call, message);
    },
  });
  const kvOptions = { ...config.kv, longRanges: new LongRanges(config.longRanges) };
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
  return {
    grpc,
    callers,
    crossSite,
    limits: rules?.guard,
    inFlight,
    activity,
    audit,
    watch,
    times,
    causeOfFailure,
    endStreams: () => {
      watch.close();
      lease.close();
      health.shutdown();
      guard.close();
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
  { auditLog: log, clock, member: { requestTimeoutMs } }: GrpcDependencies,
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
  shared: GrpcDependencies,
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
