// The flags of `grpc-proxy start`, which have the same names as in etcd.

import { boolean, choice, duration, list, number, text } from "../../store/config/flags/flag.ts";
import { maxAdvertisedStreams } from "../../store/config/flags/server-flags.ts";
import { commonProxyFlags } from "./proxy-flags.ts";

const tlsVersions = ["TLS1.2", "TLS1.3"] as const;

export const grpcProxyFlags = {
  ...commonProxyFlags,
  syncIntervalMs: duration(
    "endpoints-auto-sync-interval",
    0,
    "Interval at which the endpoints are refreshed from the member list. 0 disables it.",
  ),
  metricsAddr: text(
    "metrics-addr",
    "",
    "Additional URL that serves the health and metrics endpoints.",
  ),
  advertised: text(
    "advertise-client-url",
    "127.0.0.1:23790",
    'Address returned to clients that list the members. With "", they get the real members.',
  ),
  resolverPrefix: text(
    "resolver-prefix",
    "",
    "Key prefix under which proxies register their addresses.",
  ),
  resolverTtlSeconds: number(
    "resolver-ttl",
    0,
    "Time after which a dead proxy's registration expires, in seconds.",
  ),
  namespace: text("namespace", "", "Prefix that is added to all keys and hidden from clients."),
  dataDir: text(
    "data-dir",
    "default.proxy",
    "Directory for the certificate that --auto-tls generates.",
  ),
  maxSendBytes: number(
    "max-send-bytes",
    1_572_864,
    "Maximum size of a request to a member, in bytes.",
  ),
  maxReceiveBytes: number(
    "max-recv-bytes",
    2_147_483_647,
    "Maximum size of a response from a member, in bytes.",
  ),
  maxConcurrentStreams: number(
    "max-concurrent-streams",
    4_294_967_295,
    `Maximum number of concurrent calls on one client connection, capped at ${maxAdvertisedStreams}.`,
  ),
  dialKeepaliveMs: duration(
    "dial-keepalive-time",
    0,
    "Idle time after which the proxy pings a member. 0 disables the pings.",
  ),
  dialKeepaliveTimeoutMs: duration(
    "dial-keepalive-timeout",
    20_000,
    "Time to wait for a member's reply to a ping.",
  ),
  permitWithoutStream: boolean(
    "permit-without-stream",
    false,
    "Ping members even when no call is in flight.",
  ),
  keepaliveMinTimeMs: duration(
    "grpc-keepalive-min-time",
    5_000,
    "Minimum interval that a client must leave between keepalive pings.",
  ),
  keepaliveIntervalMs: duration(
    "grpc-keepalive-interval",
    7_200_000,
    "Idle time after which the proxy pings a client. 0 disables the pings.",
  ),
  keepaliveTimeoutMs: duration(
    "grpc-keepalive-timeout",
    20_000,
    "Time to wait for a client's reply to a ping.",
  ),
  cert: text("cert", "", "Certificate to present to members. It must not have a common name."),
  key: text("key", "", "Private key for --cert."),
  cacert: text("cacert", "", "CA bundle that verifies the members' certificates."),
  skipVerify: boolean(
    "insecure-skip-tls-verify",
    false,
    "Do not verify the members' certificates. Use this only for tests.",
  ),
  certFile: text("cert-file", "", "Certificate to present to clients."),
  keyFile: text("key-file", "", "Private key for --cert-file."),
  trustedCaFile: text("trusted-ca-file", "", "CA bundle that verifies client certificates."),
  crlFile: text(
    "client-crl-file",
    "",
    "Certificate revocation list (CRL) for client certificates.",
  ),
  autoTls: boolean("auto-tls", false, "Generate a self-signed certificate to present to clients."),
  selfSignedValidityYears: number(
    "self-signed-cert-validity",
    1,
    "Validity of the certificate that --auto-tls generates, in years.",
  ),
  cipherSuites: list(
    "listen-cipher-suites",
    "",
    "TLS cipher suites to allow between clients and the proxy.",
  ),
  minVersion: choice(
    "tls-min-version",
    [...tlsVersions],
    "Minimum TLS version between clients and the proxy: TLS1.2 or TLS1.3.",
  ),
  maxVersion: choice(
    "tls-max-version",
    ["", ...tlsVersions],
    "Maximum TLS version between clients and the proxy: TLS1.2 or TLS1.3.",
  ),
  enablePprof: boolean(
    "enable-pprof",
    false,
    "Accepted and ignored. To take a profile, use node --cpu-prof.",
  ),
  ordersReads: boolean(
    "experimental-serializable-ordering",
    false,
    "Ensure that a serializable read never returns an older revision than an earlier read.",
  ),
  leasingPrefix: text(
    "experimental-leasing-prefix",
    "",
    "Accepted and ignored. Linearizable reads always go to the cluster.",
  ),
  logsCalls: boolean("experimental-enable-grpc-logging", false, "Log every call."),
  debug: boolean("debug", false, "Log at debug level."),
};
