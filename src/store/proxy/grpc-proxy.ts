// The server behind `grpc-proxy start`, which multiplexes many clients onto one connection per
// member. This file assembles the services, listens and reloads certificates. The proxy answers
// cached serializable reads and MemberList itself, coalesces watches and relays everything else.

import type { Logger } from "../../base/log/logger.ts";
import { MetricRegistry } from "../../base/metrics/metric-registry.ts";
import type { HostPort } from "../../base/text/address.ts";
import { RejectionLog } from "../../io/net/rejection-log.ts";
import type { TlsRules } from "../../io/net/tls-accept.ts";
import { type Clock, systemClock } from "../../io/time/clock.ts";
import type { ChannelOptions } from "../../rpc/grpc/client/channel.ts";
import type { KeepaliveOptions } from "../../rpc/grpc/keepalive.ts";
import { GrpcServer } from "../../rpc/grpc/server/server.ts";
import type { RawUnaryHandler, ServerInterceptor } from "../../rpc/grpc/server-types.ts";
import { type Listener, type ListenOptions, listen } from "../../rpc/http2/listener.ts";
import { etcdHeaderLimits } from "../../rpc/http2/options.ts";
import type { CertificateReport } from "../../wire/certificate-report.ts";
import { LeaseTimeToLiveResponse } from "../../wire/generated/rpc.ts";
import { handlerOf } from "../api/http/serve-endpoint.ts";
import { registerGrpcMetrics } from "../api/metrics/grpc-metrics.ts";
import { registerProcessMetrics } from "../api/metrics/process-metrics.ts";
import { bindHost } from "../config/bind-host.ts";
import { FileReloader } from "../config/file-reloader.ts";
import { ExpiryLog } from "../config/tls/expiry-log.ts";
import type { ServerTls } from "../config/tls/server-tls.ts";
import { ClusterProxy, type ClusterProxyOptions } from "./cluster-proxy.ts";
import { fetchMetrics } from "./fetch-metrics.ts";
import { KvProxy } from "./kv-proxy.ts";
import { Namespace } from "./namespace.ts";
import { proxyEndpoints } from "./proxy-endpoints.ts";
import { registerProxyMethods } from "./proxy-methods.ts";
import { RangeCache } from "./range-cache.ts";
import { answerWith, optionsFor, unaryRelay } from "./relay.ts";
import { Upstream, type UpstreamOptions } from "./upstream.ts";
import { WatchProxy, type WatchProxyOptions } from "./watch-proxy.ts";

export interface GrpcProxyOptions extends WatchProxyOptions, ClusterProxyOptions, UpstreamOptions {
  readonly listen: HostPort;
  /** An additional address that serves only the HTTP endpoints. */
  readonly metrics: (HostPort & { readonly secure: boolean }) | undefined;
  readonly tls: ServerTls | undefined;
  /** Returns the TLS options with which the proxy connects to itself for /proxy/health. */
  readonly selfTls: ((current: ServerTls) => ChannelOptions["tls"]) | undefined;
  /** The certificates in `channel.tls`, which are not reloaded. */
  readonly upstreamCertificates?: readonly CertificateReport[];
  readonly namespace: string;
  readonly ordersReads: boolean;
  readonly logsCalls: boolean;
  readonly keepalive: KeepaliveOptions | undefined;
  readonly keepaliveMinTimeMs: number;
  readonly maxConcurrentStreams: number;
}

const drainMs = 3_000;
/** This leaves time to try another member within Prometheus' default scrape timeout of 10 s. */
const memberMetricsTimeoutMs = 4_000;
const maxReceiveBytes = 4 * 1024 * 1024;

export class GrpcProxy {
  readonly #options: GrpcProxyOptions;
  readonly #log: Logger;
  readonly #clock: Clock = systemClock;
  readonly #upstream: Upstream;
  #self: Upstream | undefined;
  readonly #cache: RangeCache;
  readonly #watches: WatchProxy;
  readonly #cluster: ClusterProxy;
  readonly #server: GrpcServer;
  readonly #registry = new MetricRegistry();
  readonly #listeners: Listener[] = [];
  #tls: ServerTls | undefined;
  #certificates: FileReloader<ServerTls> | undefined;
  #expiryLog: ExpiryLog | undefined;

  /** Throws a `StatusError` if an endpoint is malformed. */
  constructor(options: GrpcProxyOptions, log: Logger, cacheClock: Clock = systemClock) {
    this.#cache = new RangeCache(undefined, cacheClock);
    this.#options = options;
    this.#log = log;
    this.#tls = options.tls;
    const clock = this.#clock;
    const upstream = new Upstream(options, { clock, log: log.named("proxy/upstream") });
    this.#upstream = upstream;
    this.#self = this.#openSelf();
    const namespace = options.namespace === "" ? undefined : new Namespace(options.namespace);
    this.#watches = new WatchProxy(options, { upstream, namespace });
    this.#cluster = new ClusterProxy(options, { upstream, clock, log: log.named("proxy/cluster") });
    this.#server = new GrpcServer({
      sharesContext: true,
      maxReceiveMessageBytes: maxReceiveBytes,
      ...(options.keepalive ? { keepalive: options.keepalive } : {}),
      pingPolicy: { minTimeMs: options.keepaliveMinTimeMs, permitWithoutStream: false },
      interceptors: options.logsCalls ? [callLog(log.named("proxy/calls"))] : [],
    });
    const { ordersReads } = options;
    const kv = new KvProxy({ namespace, ordersReads }, { upstream, cache: this.#cache });
    // Locks and elections are relayed, so they are outside the namespace, as in etcd's proxy.
    registerProxyMethods(this.#server, upstream, namespace !== undefined, {
      ...kv.handlers(),
      "/etcdserverpb.Watch/Watch": (call) => this.#watches.open(call),
      "/etcdserverpb.Lease/LeaseTimeToLive": timeToLiveHandler(upstream, namespace),
      "/etcdserverpb.Cluster/MemberList": this.#cluster.memberListHandler(),
    });
    this.#registerMetrics();
  }

  /** The port that the proxy is listening on. */
  get port(): number {
    return this.#listeners[0]?.port ?? 0;
  }

  /** Starts listening. Rejects if an address cannot be bound. */
  async open(): Promise<void> {
    const { listen: address, metrics, upstreamCertificates = [] } = this.#options;
    const endpoints = proxyEndpoints({
      upstream: this.#upstream,
      self: () => this.#self,
      registry: this.#registry,
      fetchMetrics: (endpoint) =>
        fetchMetrics(endpoint, this.#options.channel.tls, memberMetricsTimeoutMs),
    });
    const httpHandler = handlerOf(endpoints);
    await this.#listen(address, true, { onGrpcStream: this.#server.onStream, httpHandler });
    const where = `${address.host}:${this.port}`;
    this.#log.info("listening for gRPC proxy client requests", { address: where });
    if (metrics !== undefined) {
      await this.#listen(metrics, metrics.secure, { httpHandler });
      const metricsAt = `${metrics.host}:${metrics.port}`;
      this.#log.info("gRPC proxy listening for metrics", { address: metricsAt });
    }
    this.#watchCertificates();
    const inUse = () => [...(this.#tls?.certificates ?? []), ...upstreamCertificates];
    this.#expiryLog = new ExpiryLog(inUse, this.#log.named("proxy/certificates"));
    this.#log.info("started gRPC proxy", { address: where });
  }

  async close(): Promise<void> {
    this.#certificates?.close();
    this.#expiryLog?.close();
    this.#watches.close();
    await Promise.all(this.#listeners.map((listener) => listener.close(drainMs)));
    await this.#cluster.close();
    await Promise.all([this.#upstream.close(), this.#self?.close()]);
  }

  #openSelf(): Upstream | undefined {
    const { advertised, selfTls } = this.#options;
    if (advertised === "") return undefined;
    return new Upstream(
      {
        endpoints: [advertised],
        channel: { tls: this.#tls && selfTls?.(this.#tls) },
        syncIntervalMs: 0,
      },
      { clock: this.#clock, log: this.#log.named("proxy/self") },
    );
  }

  async #listen(
    address: HostPort,
    secure: boolean,
    handlers: Pick<ListenOptions, "onGrpcStream" | "httpHandler">,
  ): Promise<void> {
    const { maxConcurrentStreams } = this.#options;
    const options: ListenOptions = {
      ...handlers,
      tls: secure ? this.#tls?.options : undefined,
      tlsRules: this.#tlsRules(),
      http2Options: { ...etcdHeaderLimits, maxConcurrentStreams },
      sessionEvents: this.#server.sessionEvents,
      onSession: (session) => {
        this.#server.onSession(session);
        return true;
      },
    };
    const log = this.#log.named("proxy/listener");
    this.#listeners.push(
      await bindHost(address, (bound) => listen({ ...bound, ...options }, { log })),
    );
  }

  #tlsRules(): TlsRules {
    const log = this.#log.named("proxy/listener");
    const rejections = new RejectionLog(log, "rejected connection", this.#clock);
    return {
      onHandshake: () => this.#certificates?.check(),
      refuses: (certificate) => this.#tls?.rejectionReason(certificate),
      onRejected: (rejected) => rejections.report(rejected),
    };
  }

  #watchCertificates(): void {
    const tls = this.#tls;
    if (tls === undefined) return;
    const apply = (fresh: ServerTls): void => {
      for (const listener of this.#listeners) listener.setSecureContext(fresh.options);
      this.#tls = fresh;
      void this.#self?.close();
      this.#self = this.#openSelf();
    };
    const log = this.#log.named("proxy/certificates");
    this.#certificates = new FileReloader(tls, apply, this.#clock, log);
  }

  #registerMetrics(): void {
    const registry = this.#registry;
    const started = this.#clock.wallNow() / 1000;
    registerProcessMetrics(registry, started);
    registerGrpcMetrics(registry, this.#server);
    const name = (rest: string) => `etcd_grpc_proxy_${rest}`;
    registry.gauge(
      name("cache_keys_total"),
      "Range responses in the cache.",
      () => this.#cache.size,
    );
    registry.gauge(
      name("cache_hits_total"),
      "Reads served from the cache.",
      () => this.#cache.hits,
    );
    registry.gauge(
      name("cache_misses_total"),
      "Serializable reads that missed the cache.",
      () => this.#cache.misses,
    );
    const coalesced = () => this.#watches.coalesced;
    registry.gauge(
      name("watchers_coalescing_total"),
      "Watchers that share an upstream watch with another watcher.",
      coalesced,
    );
    const events = () => this.#watches.coalescedEvents;
    registry.counter(
      name("events_coalescing_total"),
      "Event deliveries saved by sharing upstream watches.",
      events,
    );
  }
}

function callLog(log: Logger): ServerInterceptor {
  return {
    begin({ method, peer }) {
      return {
        onEnd: (code, message) => {
          log.info("finished call", { method: method.path, remote: peer.address, code, message });
        },
      };
    },
  };
}

/**
 * The proxy's LeaseTimeToLive. With `--namespace`, it hides the lease's keys outside the namespace
 * and strips the prefix from the others.
 */
function timeToLiveHandler(upstream: Upstream, namespace: Namespace | undefined): RawUnaryHandler {
  const path = "/etcdserverpb.Lease/LeaseTimeToLive";
  if (namespace === undefined) return unaryRelay(upstream, path, { isRead: true });
  return (call, message, start, end) => {
    const ask = async () => {
      const bytes = message.subarray(start, end);
      const reply = LeaseTimeToLiveResponse.decode(
        await upstream.unary(path, bytes, optionsFor(call, true)),
      );
      const keys = reply.keys
        .filter((key) => namespace.has(key))
        .map((key) => namespace.strip(key));
      return LeaseTimeToLiveResponse.encode({ ...reply, keys }).finish();
    };
    answerWith(call, ask());
  };
}
