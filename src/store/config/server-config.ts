// Makes the settings of one member of its command line, its environment or its configuration file, with the defaults and
// the precedence that etcd has.

import { defaultBcryptCost, isBcryptCost, parseAuthToken } from "./auth-token.ts";
import { ConfigError } from "./config-error.ts";
import { discoveryFrom } from "./discovery-settings.ts";
import { featuresFrom, idleGates } from "./flags/feature-gates.ts";
import { defaultFlagValues, type FlagName, type FlagValues, flags } from "./flags/flag-table.ts";
import { underTodaysNames } from "./flags/legacy-flags.ts";
import { type SettingFacts, settingFacts } from "./flags/loggable-settings.ts";
import { parseInitialCluster } from "./initial-cluster.ts";
import { limitsFrom } from "./limit-settings.ts";
import { isWildcard, type ListenUrl, nativeUrlsBeside } from "./listen-url.ts";
import { localAddressFrom } from "./local-address.ts";
import { logSettingsFrom } from "./log-settings.ts";
import type {
  AuthSettings,
  PeerTlsSettings,
  Program,
  ServerConfig,
  TlsSettings,
} from "./server-settings.ts";
import {
  environmentName,
  type FlagTexts,
  type GivenTexts,
  parseArguments,
  parseEnvironment,
} from "./sources/arguments.ts";
import { meantValue } from "./sources/normalize-flag-value.ts";
import { tracingFrom } from "./tracing-settings.ts";
import { upkeepFrom } from "./upkeep-settings.ts";
import { validate } from "./validate.ts";

export type { Program, ServerConfig };

export interface ParsedConfig {
  readonly config: ServerConfig;
  /** What the operator should know, each to be logged once. */
  readonly warnings: readonly string[];
  /** Every setting as it is in effect, for the log; without secrets. */
  readonly facts: SettingFacts;
}

/** Who sets one of these wants a log for machines. */
const logFlags: readonly FlagName[] = [
  "logger",
  "log-format",
  "log-level",
  "log-outputs",
  "enable-log-rotation",
];
const defaultQuotaBytes = 2 * 1024 ** 3;
const defaultBatchIntervalMs = 100;
const defaultBatchLimit = 10_000;
const defaultProgressIntervalMs = 600_000;
const leastProgressIntervalMs = 100;
const defaultTokenTtlSeconds = 300;

/**
 * Reads the command line and the environment, or the configuration file when one is named; then
 * everything else is ignored, as etcd does. `argv` holds the flags only. Resolves to what was asked
 * for when that is not a server. Throws ConfigError.
 */
export async function parseServerConfig(
  program: Program,
  argv: readonly string[],
  environment: Readonly<Record<string, string | undefined>>,
): Promise<ParsedConfig | "help" | "version"> {
  const given = parseArguments(argv);
  if (given.asksFor !== undefined) return given.asksFor;
  const path =
    given.configFile ||
    meantValue("config-file", environment.ETCD_CONFIG_FILE ?? "", "ETCD_CONFIG_FILE");
  const warnings = [...given.warnings];
  let texts: GivenTexts;
  if (path !== "") {
    const { readConfigFile } = await import("./sources/config-file.ts");
    const file = readConfigFile(path);
    texts = file.texts;
    warnings.push(...file.warnings);
    if (given.texts.size > 0) {
      const names = [...given.texts.keys()].map((name) => `--${name}`).join(", ");
      warnings.push(`${names} ignored: the settings come from ${path}`);
    }
  } else {
    const around = parseEnvironment(environment, given.texts);
    warnings.push(...around.warnings);
    refuseShadowed(program, around.shadowed, warnings);
    texts = new Map([...around.texts, ...given.texts]);
  }
  const current = underTodaysNames(texts, warnings);
  const built = buildServerConfig(program, current, { fromFile: path !== "" });
  return { ...built, warnings: [...warnings, ...built.warnings] };
}

/** etcd refuses a variable that a flag overrides; Portal lets the flag win and says so. */
function refuseShadowed(program: Program, shadowed: readonly string[], warnings: string[]): void {
  const first = shadowed[0];
  if (first === undefined) return;
  const names = shadowed.map(environmentName);
  if (program === "etcd") {
    throw new ConfigError(
      `conflicting environment variable ${names[0]} is shadowed by corresponding command-line flag`,
      { hint: `Unset the variable or leave out --${first}.` },
    );
  }
  warnings.push(`${names.join(", ")} ignored: the command line says otherwise`);
}

/** Settings from the texts of the flags that are set. Throws ConfigError. */
export function buildServerConfig(
  program: Program,
  texts: FlagTexts,
  options: { readonly fromFile?: boolean } = {},
): ParsedConfig {
  const values = readValues(texts);
  if (values["discovery-fallback"] === "proxy" && options.fromFile !== true) {
    throw new ConfigError(
      `v2 proxy is deprecated, and --discovery-fallback can't be configured as "proxy"`,
      {
        hint: "Leave the flag out. For a proxy, use the command `gateway start` or `grpc-proxy start`.",
      },
    );
  }
  const config = settingsFrom(program, values, texts, options.fromFile ?? false);
  const warnings = [...validate(config, values), ...idleWarnings(texts, values)];
  return { config, warnings, facts: settingFacts(texts) };
}

/** What etcd calls deprecated, in its words, and what means nothing here. */
function idleWarnings(texts: FlagTexts, values: FlagValues): string[] {
  const warnings: string[] = [];
  const isIdle = (name: FlagName) =>
    !flags[name].hasEffect && texts.get(name) !== flags[name].defaultText;
  const idle = [...texts.keys()].filter(isIdle);
  for (const name of texts.keys()) {
    const words = deprecatedFlags[name];
    if (words !== undefined) warnings.push(words);
  }
  const names = idle.filter((name) => deprecatedFlags[name] === undefined);
  const gates = idleGates(values["feature-gates"]).map((gate) => `${gate} in --feature-gates`);
  const all = [...names.map((name) => `--${name}`), ...gates];
  if (all.length > 0) warnings.push(`accepted, but without effect here: ${all.join(", ")}`);
  return warnings;
}

const deprecatedFlags: Readonly<Partial<Record<FlagName, string>>> = {
  "max-snapshots": "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.",
  "v2-deprecation":
    "--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input.",
};

function readValues(texts: FlagTexts): FlagValues {
  const values = defaultFlagValues();
  const writable: Record<string, unknown> = values;
  for (const [name, text] of texts) writable[name] = flags[name].parse(text);
  return values;
}

function settingsFrom(
  program: Program,
  values: FlagValues,
  texts: FlagTexts,
  fromFile: boolean,
): ServerConfig {
  const name = values.name || "default";
  const advertisePeerUrls = values["initial-advertise-peer-urls"].map((one) => one.url);

  const quota = values["quota-backend-bytes"];
  return {
    program,
    name,
    dataDir: values["data-dir"] || (program === "etcd" ? `${name}.etcd` : "./portal-data"),
    walDir: values["wal-dir"] || undefined,
    listenClientUrls: values["listen-client-urls"],
    listenClientHttpUrls: values["listen-client-http-urls"],
    listenMetricsUrls: values["listen-metrics-urls"],
    listenPeerUrls: values["listen-peer-urls"],
    listenNativeUrls: nativeUrlsFrom(program, values, texts),
    listensForNativeOnPurpose: texts.has("listen-native-urls"),
    listensForPeersOnPurpose: program === "etcd" || texts.has("listen-peer-urls"),
    advertiseClientUrls: advertisedClientUrls(program, values, texts, fromFile),
    advertisePeerUrls,
    peerLocalAddress: featuresFrom(values["feature-gates"]).has("SetMemberLocalAddr")
      ? localAddressFrom(advertisePeerUrls)
      : undefined,
    initialCluster: texts.get("initial-cluster")
      ? parseInitialCluster(values["initial-cluster"])
      : [{ name, peerUrls: advertisePeerUrls }],
    // The cluster that is found by a token goes by it.
    initialClusterToken: values["discovery-token"] || values["initial-cluster-token"],
    discovery: discoveryFrom(values),
    initialClusterState: values["initial-cluster-state"],
    forceNewCluster: values["force-new-cluster"],
    strictReconfigCheck: values["strict-reconfig-check"],
    maxLearners: values["max-learners"],
    heartbeatIntervalMs: values["heartbeat-interval"],
    electionTimeoutMs: values["election-timeout"],
    preVote: values["pre-vote"],
    readMode: values["read-mode"],
    initialElectionTickAdvance: values["initial-election-tick-advance"],
    snapshotCount: values["snapshot-count"],
    maxWals: values["max-wals"],
    snapshotCatchupEntries: values["snapshot-catchup-entries"],
    quotaBackendBytes: quota < 0 ? Number.POSITIVE_INFINITY : quota || defaultQuotaBytes,
    backendBatchIntervalMs: values["backend-batch-interval"] || defaultBatchIntervalMs,
    backendBatchLimit: values["backend-batch-limit"] || defaultBatchLimit,
    unsafeNoFsync: values["unsafe-no-fsync"],
    maxTxnOps: values["max-txn-ops"],
    maxRequestBytes: values["max-request-bytes"],
    maxConcurrentStreams: values["max-concurrent-streams"],
    keepaliveMinTimeMs: values["grpc-keepalive-min-time"],
    keepaliveIntervalMs: values["grpc-keepalive-interval"],
    keepaliveTimeoutMs: values["grpc-keepalive-timeout"],
    watchProgressNotifyIntervalMs: Math.max(
      values["watch-progress-notify-interval"] || defaultProgressIntervalMs,
      leastProgressIntervalMs,
    ),
    corsOrigins: values.cors,
    hostWhitelist: values["host-whitelist"],
    enableGrpcGateway: values["enable-grpc-gateway"],
    tracing: tracingFrom(values),
    enablePprof: values["enable-pprof"],
    extensiveMetrics: values.metrics === "extensive",
    tls: tlsFrom(values),
    peerTls: peerTlsFrom(values),
    auth: authFrom(values),
    log: logSettingsFrom(values, program === "etcd" || logFlags.some((flag) => texts.has(flag))),
    upkeep: upkeepFrom(values),
    ioThreads: values["io-threads"],
    limits: limitsFrom(values),
  };
}

/** What stands in for etcd serves what etcd serves, and more only when it is told to. */
function nativeUrlsFrom(
  program: Program,
  values: FlagValues,
  texts: FlagTexts,
): readonly ListenUrl[] {
  if (texts.has("listen-native-urls")) return values["listen-native-urls"];
  return program === "portal" ? nativeUrlsBeside(values["listen-client-urls"]) : [];
}

function authFrom(values: FlagValues): AuthSettings {
  const cost = values["bcrypt-cost"];
  return {
    token: parseAuthToken(values["auth-token"]),
    tokenTtlMs: (values["auth-token-ttl"] || defaultTokenTtlSeconds) * 1000,
    bcryptCost: isBcryptCost(cost) ? cost : defaultBcryptCost,
  };
}

function tlsFrom(values: FlagValues): TlsSettings {
  return {
    certFile: values["cert-file"],
    keyFile: values["key-file"],
    trustedCaFile: values["trusted-ca-file"],
    crlFile: values["client-crl-file"],
    clientCertAuth: values["client-cert-auth"],
    allowedHostnames: values["client-cert-allowed-hostname"],
    allowedCommonNames: values["client-cert-allowed-cn"],
    autoTls: values["auto-tls"],
    selfSignedValidityYears: values["self-signed-cert-validity"],
    cipherSuites: values["cipher-suites"],
    minVersion: values["tls-min-version"],
    maxVersion: values["tls-max-version"],
    clientCertFile: values["client-cert-file"],
    clientKeyFile: values["client-key-file"],
  };
}

function peerTlsFrom(values: FlagValues): PeerTlsSettings {
  return {
    ...tlsFrom(values),
    certFile: values["peer-cert-file"],
    keyFile: values["peer-key-file"],
    trustedCaFile: values["peer-trusted-ca-file"],
    crlFile: values["peer-crl-file"],
    clientCertAuth: values["peer-client-cert-auth"],
    allowedHostnames: values["peer-cert-allowed-hostname"],
    autoTls: values["peer-auto-tls"],
    clientCertFile: values["peer-client-cert-file"],
    clientKeyFile: values["peer-client-key-file"],
    allowedCommonNames: values["peer-cert-allowed-cn"],
    skipAddressCheck: values["peer-skip-client-san-verification"],
  };
}

/**
 * Where clients are sent. When only the listening addresses are given, etcd wants the other flag
 * too; Portal takes the listening addresses where they mean one machine.
 */
function advertisedClientUrls(
  program: Program,
  values: FlagValues,
  texts: FlagTexts,
  fromFile: boolean,
): readonly string[] {
  const listenUrls = values["listen-client-urls"];
  const isImplied = texts.has("listen-client-urls") && !texts.has("advertise-client-urls");
  if (!isImplied || (program === "etcd" && fromFile)) {
    return values["advertise-client-urls"].map((one) => one.url);
  }
  if (program === "portal" && !listenUrls.some(isWildcard)) return listenUrls.map((one) => one.url);
  throw new ConfigError(
    "--advertise-client-urls is required when --listen-client-urls is set explicitly",
    { hint: "Add --advertise-client-urls with the address that clients can reach." },
  );
}
