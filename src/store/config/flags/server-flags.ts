// The flags that src/store/server reads itself. Their settings are at the top level of
// ServerConfig.

import { featureGates } from "./feature-gates.ts";
import {
  advertisedUrls,
  boolean,
  choice,
  converted,
  duration,
  nativeUrls,
  number,
  text,
  urls,
} from "./flag.ts";

/** The data directory of each program when --data-dir is empty, given the member's name. */
export const defaultDataDirs = {
  portal: () => "./portal-data",
  etcd: (name: string) => `${name}.etcd`,
};

/** Highest stream limit that a listener advertises. etcd's default is effectively unlimited. */
export const maxAdvertisedStreams = 100_000;

export const serverFlags = {
  dataDir: text("data-dir", "", "Directory that holds the member's data."),
  listenClientUrls: urls(
    "listen-client-urls",
    "http://localhost:2379",
    "URLs to listen on for gRPC clients. They also serve HTTP unless --listen-client-http-urls is set.",
  ),
  advertiseClientUrls: advertisedUrls(
    "advertise-client-urls",
    "http://localhost:2379",
    "URLs at which clients reach this member.",
  ),
  listenPeerUrls: urls(
    "listen-peer-urls",
    "http://localhost:2380",
    "URLs to listen on for traffic from other members.",
  ),
  listenClientHttpUrls: urls(
    "listen-client-http-urls",
    "",
    "URLs to listen on for HTTP clients. If set, --listen-client-urls serves only gRPC.",
  ),
  listenMetricsUrls: urls(
    "listen-metrics-urls",
    "",
    "Additional URLs that serve /metrics and the health endpoints.",
  ),
  listenNativeUrls: nativeUrls(
    "listen-native-urls",
    'Addresses to listen on for the native protocol, as host:port or tls://host:port. By default, `portal server` listens on port 2378 wherever it serves clients on port 2379. Set it to "" to disable that. Portal only.',
  ),
  maxConcurrentStreams: converted(
    number(
      "max-concurrent-streams",
      4_294_967_295,
      `Maximum number of concurrent calls on one client connection, capped at ${maxAdvertisedStreams}.`,
      1,
    ),
    (streams) => Math.min(streams, maxAdvertisedStreams),
  ),
  keepaliveMinTimeMs: duration(
    "grpc-keepalive-min-time",
    5_000,
    "Minimum interval that a client must leave between keepalive pings.",
  ),
  keepaliveIntervalMs: duration(
    "grpc-keepalive-interval",
    7_200_000,
    "Idle time after which the server pings a client. 0s disables the pings.",
  ),
  keepaliveTimeoutMs: duration(
    "grpc-keepalive-timeout",
    20_000,
    "Time to wait for the reply to a ping before closing the connection.",
  ),
  enableGrpcGateway: boolean("enable-grpc-gateway", true, "Serve the JSON gateway under /v3."),
  enablePprof: boolean(
    "enable-pprof",
    false,
    "Serve CPU profiles and heap snapshots under /debug/pprof.",
  ),
  extensiveMetrics: converted(
    choice(
      "metrics",
      ["basic", "extensive"],
      'Level of detail of the metrics: "basic", or "extensive" to export a latency histogram for every unary method even before its first call.',
    ),
    (level) => level === "extensive",
  ),
  warnUnaryMs: duration(
    "warning-unary-request-duration",
    300,
    "Log a warning for a unary call that takes longer than this.",
  ),
  warnApplyMs: duration(
    "warning-apply-duration",
    100,
    "Log a warning when applying committed entries takes longer than this.",
  ),
  limitsFile: text(
    "limits-file",
    "",
    "YAML file with rate limits and quotas per user, key prefix and client. Portal only.",
  ),
  featureGates: featureGates("feature-gates"),
  ioThreads: number(
    "io-threads",
    0,
    "Number of threads that read, write and encrypt client connections, at most one per listen address. They relieve the main thread if the machine has idle cores. Portal only.",
  ),
  unsafeNoFsync: boolean(
    "unsafe-no-fsync",
    false,
    "Acknowledge writes without calling fsync. Unsafe: a machine crash can lose data.",
  ),
};
