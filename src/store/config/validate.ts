// Validates the constraints between settings. Where etcd has the same rule, the error uses etcd's
// message.

import { authWarnings } from "./auth-token.ts";
import { ConfigError } from "./config-error.ts";
import type { FlagSettings, FlagTexts } from "./flags/flag-table.ts";
import { maxElectionTimeoutMs, minHeartbeatsPerElection } from "./flags/member-flags.ts";
import { isIpAddress, type ListenUrl } from "./listen-url.ts";
import type { ServerConfig } from "./resolve-settings.ts";
import {
  cipherSuiteNames,
  unavailableCipherSuites,
  unknownCipherSuite,
} from "./tls/cipher-suites.ts";

/**
 * Throws a ConfigError for the first violated constraint. Returns warnings about settings that are
 * legal but questionable.
 */
export function validate(config: ServerConfig, settings: FlagSettings, texts: FlagTexts): string[] {
  checkListenUrls(config);
  checkTiming(config.member);
  checkDiscovery(settings.discovery, texts.get("initial-cluster") ?? "");
  checkTls(config);
  checkPeerTls(config);
  const warnings = [
    ...plainUrlWarnings(config),
    ...tlsWarnings(config.tls),
    ...authWarnings(config.auth.token, settings.auth.bcryptCost),
  ];
  if (config.unsafeNoFsync) {
    warnings.push("--unsafe-no-fsync: writes are acknowledged before they are on disk");
  }
  if (config.member.acceptsLogLoss) {
    warnings.push(
      "--accept-log-loss: a start with a damaged log gives up acknowledged writes. Remove the flag once the member serves",
    );
  }
  if (config.program === "etcd" && config.member.name === "default") {
    warnings.push(
      "it isn't recommended to use default name, please set a value for --name. Members of one cluster need different names",
    );
  }
  return warnings;
}

function tlsWarnings(tls: ServerConfig["tls"]): string[] {
  const warnings: string[] = [];
  const asksForCertificates = tls.clientCertAuth || tls.trustedCaFile !== "";
  const names = [...tls.allowedHostnames, ...tls.allowedCommonNames];
  if (names.length > 0 && !asksForCertificates) {
    warnings.push(
      "--client-cert-allowed-hostname has no effect: without --client-cert-auth, clients do not present certificates",
    );
  }
  if (tls.crlFile !== "" && !asksForCertificates) {
    warnings.push(
      "--client-crl-file has no effect: without --client-cert-auth, clients do not present certificates",
    );
  }
  if (tls.autoTls && tls.certFile !== "") {
    warnings.push("ignoring client auto TLS since certs given");
  }
  const broken = unavailableCipherSuites(tls.cipherSuites);
  if (broken.length > 0) {
    warnings.push(
      `--cipher-suites: ignoring ${broken.join(", ")}, which OpenSSL no longer supports`,
    );
  }
  return warnings;
}

function plainUrlWarnings({ tls, ...config }: ServerConfig): string[] {
  const plain = [...config.listenClientUrls, ...config.listenClientHttpUrls]
    .filter((one) => !one.secure)
    .map((one) => one.url)
    .join(", ");
  if (plain === "" || !(tls.certFile !== "" || tls.autoTls || tls.clientCertAuth)) return [];
  return [`${plain}: served without TLS although TLS is configured; use https:// to enable it`];
}

function checkListenUrls(config: ServerConfig): void {
  const all = [
    ...config.listenPeerUrls,
    ...config.listenClientUrls,
    ...config.listenClientHttpUrls,
    ...config.listenMetricsUrls,
    ...config.listenNativeUrls,
  ];
  for (const { url, target } of all) {
    if (target.kind === "unix" || target.host === "localhost") continue;
    if (isIpAddress(target.host)) continue;
    throw new ConfigError(`expected IP in URL for binding (${url})`, {
      hint: "Listen on an IP address of this machine, on localhost, or on 0.0.0.0 for all addresses. Use host names only in the advertised URLs.",
    });
  }
  if (config.listenClientUrls.length === 0) {
    throw new ConfigError("--listen-client-urls must name an address");
  }
  for (const one of config.listenClientHttpUrls) {
    if (config.listenClientUrls.some((other) => isSameAddress(one, other))) {
      throw new ConfigError(
        `cannot bind both --listen-client-urls and --listen-client-http-urls on the same url ${one.url}`,
      );
    }
  }
}

function isSameAddress({ target: one }: ListenUrl, { target: other }: ListenUrl): boolean {
  if (one.kind === "unix" || other.kind === "unix") {
    return one.kind === "unix" && other.kind === "unix" && one.path === other.path;
  }
  return one.port !== 0 && one.port === other.port && one.host === other.host;
}

function checkTiming({ heartbeatMs, electionTimeoutMs }: ServerConfig["member"]): void {
  if (heartbeatMs === 0) {
    throw new ConfigError("--heartbeat-interval must be >0 (set to 0ms)");
  }
  if (electionTimeoutMs === 0) throw new ConfigError("--election-timeout must be >0 (set to 0ms)");
  if (minHeartbeatsPerElection * heartbeatMs > electionTimeoutMs) {
    throw new ConfigError(
      `--election-timeout[${electionTimeoutMs}ms] should be at least as ${minHeartbeatsPerElection} times as --heartbeat-interval[${heartbeatMs}ms]`,
    );
  }
  if (electionTimeoutMs > maxElectionTimeoutMs) {
    throw new ConfigError(
      `--election-timeout[${electionTimeoutMs}ms] is too long, and should be set less than ${maxElectionTimeoutMs}ms`,
    );
  }
}

/**
 * Checks that at most one supported source defines the initial members: --initial-cluster, DNS
 * or v3 discovery.
 */
function checkDiscovery(
  { token, endpoints, v2Url, srvDomain }: FlagSettings["discovery"],
  initialCluster: string,
): void {
  const sources = [initialCluster, srvDomain, v2Url, endpoints.join(",")].filter(
    (value) => value !== "",
  );
  if (sources.length > 1) {
    throw new ConfigError(
      'multiple discovery or bootstrap flags are set. Choose one of "initial-cluster", "discovery-endpoints" or "discovery-srv"',
    );
  }
  if ((token !== "") !== endpoints.length > 0) {
    throw new ConfigError("both --discovery-token and --discovery-endpoints must be set");
  }
  if (endpoints.some((endpoint) => endpoint.trim() === "")) {
    throw new ConfigError("--discovery-endpoints must not contain empty endpoints");
  }
  if (v2Url !== "") {
    throw new ConfigError("--discovery (etcd 2) is not supported", {
      hint: "List all members of a new cluster in --initial-cluster, or use --discovery-srv, or --discovery-token and --discovery-endpoints.",
    });
  }
}

const tlsHint = "Set both files, or use --auto-tls to generate a self-signed certificate.";

function checkTls(config: ServerConfig): void {
  const { tls } = config;
  if ((tls.certFile === "") !== (tls.keyFile === "")) {
    throw new ConfigError("--cert-file and --key-file must be given together");
  }
  const hasTls = tls.certFile !== "" || tls.autoTls;
  for (const { secure, url } of [...config.listenClientUrls, ...config.listenClientHttpUrls]) {
    if (secure && !hasTls) {
      throw new ConfigError(
        `TLS key/cert (--cert-file, --key-file) must be provided for client url ${url} with HTTPS scheme`,
        { hint: tlsHint },
      );
    }
  }
  for (const { secure, url } of config.listenNativeUrls) {
    if (secure && !hasTls) {
      throw new ConfigError(`--cert-file and --key-file must be given for ${url}`, {
        hint: tlsHint,
      });
    }
  }
  if (config.listenMetricsUrls.some(({ secure }) => secure) && !hasTls) {
    throw new ConfigError(
      "client TLS key/cert (--cert-file, --key-file) must be provided for metrics secure url",
      { hint: tlsHint },
    );
  }
  if ((tls.clientCertFile === "") !== (tls.clientKeyFile === "")) {
    throw new ConfigError("--client-cert-file and --client-key-file must be given together");
  }
  if (tls.allowedCommonNames.length > 0 && tls.allowedHostnames.length > 0) {
    throw new ConfigError(
      "AllowedCN and AllowedHostname are mutually exclusive: set only one of --client-cert-allowed-cn and --client-cert-allowed-hostname",
    );
  }
  const unknown = unknownCipherSuite(tls.cipherSuites);
  if (unknown !== undefined) {
    throw new ConfigError(`unexpected TLS cipher suite "${unknown}"`, {
      hint: `--cipher-suites takes: ${cipherSuiteNames.join(", ")}.`,
    });
  }
  if (tls.maxVersion === "TLS1.2" && tls.minVersion === "TLS1.3") {
    throw new ConfigError("min version (TLS1.3) is greater than max version (TLS1.2)");
  }
  if (tls.minVersion === "TLS1.3" && tls.cipherSuites.length > 0) {
    throw new ConfigError("cipher suites cannot be configured when only TLS1.3 is enabled");
  }
}

function checkPeerTls({ peerTls, listenPeerUrls }: ServerConfig): void {
  const pairs = [
    ["peer-cert-file", peerTls.certFile, "peer-key-file", peerTls.keyFile],
    [
      "peer-client-cert-file",
      peerTls.clientCertFile,
      "peer-client-key-file",
      peerTls.clientKeyFile,
    ],
  ] as const;
  for (const [certFlag, certFile, keyFlag, keyFile] of pairs) {
    if ((certFile === "") !== (keyFile === "")) {
      throw new ConfigError(`--${certFlag} and --${keyFlag} must be given together`);
    }
  }
  for (const { secure, url } of listenPeerUrls) {
    if (secure && peerTls.certFile === "" && !peerTls.autoTls) {
      throw new ConfigError(
        `TLS key/cert (--peer-cert-file, --peer-key-file) must be provided for peer url ${url} with HTTPS scheme`,
        { hint: "Set both files, or use --peer-auto-tls to generate a self-signed certificate." },
      );
    }
  }
  if (peerTls.allowedCommonNames.length > 0 && peerTls.allowedHostnames.length > 0) {
    throw new ConfigError(
      "AllowedCN and AllowedHostname are mutually exclusive: set only one of --peer-cert-allowed-cn and --peer-cert-allowed-hostname",
    );
  }
}
