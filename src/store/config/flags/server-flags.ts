// The flags about security, authentication, observation and tuning, under etcd's names and with
// etcd's defaults, and the few that are Portal's own.

import { featureGates } from "./feature-gates.ts";
import { boolean, choice, duration, list, nativeUrls, number, text, urls } from "./flag.ts";
import { tlsVersion } from "./tls-flags.ts";

export const securityFlags = {
  "cert-file": text("", "Certificate of this server, PEM."),
  "key-file": text("", "Key of the certificate, PEM."),
  "client-cert-auth": boolean(
    false,
    "Let in only clients with a certificate of --trusted-ca-file.",
  ),
  "client-cert-file": text("", "Certificate for the member's own client connections."),
  "client-key-file": text("", "Key of --client-cert-file."),
  "client-crl-file": text("", "Client certificates that are revoked."),
  "client-cert-allowed-hostname": list("", "Names of which a client's certificate must carry one."),
  "trusted-ca-file": text("", "CA that signs the certificates of clients, PEM."),
  "auto-tls": boolean(false, "Serve clients over TLS with a self-made certificate."),
  "peer-cert-file": text("", "Certificate for the traffic between members."),
  "peer-key-file": text("", "Key of --peer-cert-file."),
  "peer-client-cert-auth": boolean(false, "Let in only members with a certificate."),
  "peer-client-cert-file": text("", "Certificate shown to other members."),
  "peer-client-key-file": text("", "Key of --peer-client-cert-file."),
  "peer-trusted-ca-file": text("", "CA that signs the certificates of members."),
  "peer-cert-allowed-cn": list("", "Common names that members may have."),
  "peer-cert-allowed-hostname": list("", "Host names that members may have."),
  "peer-auto-tls": boolean(false, "TLS between members with self-made certificates."),
  "self-signed-cert-validity": number(1, "Years for which self-made certificates are valid.", 1),
  "peer-crl-file": text("", "Member certificates that are revoked."),
  "peer-skip-client-san-verification": boolean(
    false,
    "Do not compare a member's address with its certificate.",
  ),
  "cipher-suites": list(
    "",
    "TLS 1.2 cipher suites to allow, by their IANA names; empty for a safe choice.",
  ),
  "tls-min-version": tlsVersion("TLS1.2", "Lowest version of TLS: TLS1.2, TLS1.3."),
  "tls-max-version": tlsVersion("", "Highest version of TLS: TLS1.2, TLS1.3; empty: the newest."),
  cors: list("*", "Origins that browsers may send requests from; * for all."),
  "host-whitelist": list("*", "Host names that HTTP requests without TLS may use; * for all."),
} as const;

export const authFlags = {
  "auth-token": text("simple", "Kind of authentication token and its options."),
  "bcrypt-cost": number(10, "Cost of hashing passwords, 4 to 31."),
  "auth-token-ttl": number(300, "Seconds for which an unused simple token is valid."),
} as const;

export const observationFlags = {
  "enable-pprof": boolean(false, "Serve profiles under /debug/pprof."),
  metrics: choice(["basic", "extensive"], "Detail of the metrics."),
  "listen-metrics-urls": urls("", "Further addresses for /metrics and the health pages."),
  logger: choice(["zap"], "Kind of log; zap is the one."),
  "log-outputs": list("default", "default, stderr, stdout, or files to append to."),
  "log-level": choice(
    ["info", "debug", "warn", "error", "dpanic", "panic", "fatal"],
    "Least severe lines to log.",
  ),
  "log-format": choice(["json", "console"], "Form of the log lines."),
  "enable-log-rotation": boolean(false, "Rotate the log file."),
  "log-rotation-config-json": text(
    '{"maxsize": 100, "maxage": 0, "maxbackups": 0, "localtime": false, "compress": false}',
    "How the log file is rotated.",
  ),
  "warning-unary-request-duration": duration(300, "Log a warning for calls that take longer."),
  "warning-apply-duration": duration(100, "Log a warning when applying takes longer."),
  "enable-distributed-tracing": boolean(false, "Send traces."),
  "distributed-tracing-address": text("localhost:4317", "Collector of traces."),
  "distributed-tracing-service-name": text("etcd", "Service name in traces."),
  "distributed-tracing-instance-id": text("", "Instance id in traces."),
  "distributed-tracing-sampling-rate": number(0, "Traced calls per million."),
} as const;

export const tuningFlags = {
  "feature-gates": featureGates(
    "Features to switch: Name=true|false,... CompactHashCheck (default true), InitialCorruptCheck (default false), AllAlpha, AllBeta; etcd's others are accepted.",
  ),
  "corrupt-check-time": duration(
    0,
    "Time between comparisons of all members' data; 0s never: it reads everything.",
  ),
  "compact-hash-check-time": duration(
    60_000,
    "Time between comparisons of what members noted at compactions; 0s never.",
  ),
  "compaction-batch-limit": number(0, "Versions that one step of compaction takes out; 0 is 1000."),
  "compaction-sleep-interval": duration(0, "Pause between steps of compaction; 0s is 10ms."),
  "watch-progress-notify-interval": duration(
    0,
    "Time between progress messages to idle watchers; 0s is 10m, at least 100ms.",
  ),
  "bootstrap-defrag-threshold-megabytes": number(
    0,
    "Defragment at the start when it gives back this much; 0 never.",
  ),
  "max-learners": number(1, "Learners that a cluster may have."),
  "downgrade-check-time": duration(
    5_000,
    "Time between looks whether a downgrade is done; 0s never.",
  ),
  "force-new-cluster": boolean(false, "Start over as the only member; unsafe."),
  "unsafe-no-fsync": boolean(false, "Do not wait for the disk; a crash loses writes. Unsafe."),
} as const;

/** What etcd does not have. */
export const ownFlags = {
  "client-cert-allowed-cn": list("", "Common names that clients may have."),
  "auto-disarm": boolean(
    false,
    "Take the NOSPACE alarm back when a tenth of the quota is free again.",
  ),
  "listen-native-urls": nativeUrls(
    'Addresses for the native protocol: host:port, or tls://host:port. Default: port 2378 wherever clients are served on 2379; "" for none.',
  ),
  "io-threads": number(0, "Threads for connections; 0 serves them on the main thread."),
} as const;
