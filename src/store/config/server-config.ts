// Builds a member's configuration from its command line, environment or configuration file, with etcd's defaults and
// precedence. The flags in flags/ yield the settings. This file only resolves settings that depend on other settings or
// on the program, and every other setting passes through unchanged.

import { defaultBcryptCost, isBcryptCost } from "./auth-token.ts";
import { resolveAutoCompaction } from "./auto-compaction-settings.ts";
import { ConfigError } from "./config-error.ts";
import { resolveDiscovery } from "./discovery-settings.ts";
import { type FlagName, type FlagSettings, flags, readFlagSettings } from "./flags/flag-table.ts";
import { isIgnoredFlag } from "./flags/ignored-flags.ts";
import { translateLegacyFlags } from "./flags/legacy-flags.ts";
import { type LoggableSettings, loggableSettings } from "./flags/loggable-settings.ts";
import { flushDelayIntervals } from "./flags/member-flags.ts";
import { defaultDataDirs } from "./flags/server-flags.ts";
import { defaultNativeUrls, isWildcard, type ListenUrl } from "./listen-url.ts";
import { localAddressFrom } from "./local-address.ts";
import { resolveLogSettings } from "./log-settings.ts";
import {
  environmentName,
  type FlagTexts,
  parseArguments,
  parseEnvironment,
  type RawFlagTexts,
} from "./sources/arguments.ts";
import { normalizeFlagValue } from "./sources/normalize-flag-value.ts";
import { resolveTracing } from "./tracing-settings.ts";
import { validate } from "./validate.ts";

/** The running command: `portal server`, or the drop-in replacement for the etcd binary. */
export type Program = "portal" | "etcd";

/** A member's validated settings. The type is derived from the flag table, whose help texts describe the settings. */
export type ServerConfig = Readonly<ReturnType<typeof resolveSettings>>;

export interface ParsedConfig {
  readonly config: ServerConfig;
  /** Warnings for the operator, each to be logged once. */
  readonly warnings: readonly string[];
  /** The value of every flag with secrets masked, for the startup log line. */
  readonly loggableSettings: LoggableSettings;
}

/** Setting any of these flags switches `portal server` from human-readable output to a structured log. */
const structuredLogFlags: readonly FlagName[] = [
  "logger",
  "log-format",
  "log-level",
  "log-outputs",
  "enable-log-rotation",
];

/** etcd's own deprecation warnings. */
const deprecationWarnings: Readonly<Partial<Record<FlagName, string>>> = {
  "max-snapshots": "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.",
  "v2-deprecation":
    "--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input.",
};

/**
 * Builds the configuration from `argv`, which holds only flags, and the environment. As in etcd, a
 * configuration file replaces both. Returns "help" or "version" if the command line asks for one.
 * Throws a ConfigError for invalid settings.
 */
export async function parseServerConfig(
  program: Program,
  argv: readonly string[],
  environment: Readonly<Record<string, string | undefined>>,
): Promise<ParsedConfig | "help" | "version"> {
  const commandLine = parseArguments(argv);
  if (commandLine.request !== undefined) return commandLine.request;
  const path =
    commandLine.configFile ||
    normalizeFlagValue("config-file", environment.ETCD_CONFIG_FILE ?? "", "ETCD_CONFIG_FILE");
  const warnings = [...commandLine.warnings];
  let texts: RawFlagTexts;
  if (path !== "") {
    const { readConfigFile } = await import("./sources/config-file.ts");
    const file = readConfigFile(path);
    texts = file.texts;
    warnings.push(...file.warnings);
    if (commandLine.texts.size > 0) {
      const names = [...commandLine.texts.keys()].map((name) => `--${name}`).join(", ");
      warnings.push(`${names} ignored: the settings come from ${path}`);
    }
  } else {
    const variables = parseEnvironment(environment, commandLine.texts);
    warnings.push(...variables.warnings);
    checkShadowedVariables(program, variables.shadowed, warnings);
    texts = new Map([...variables.texts, ...commandLine.texts]);
  }
  const current = translateLegacyFlags(texts, warnings);
  const built = buildServerConfig(program, current, { fromFile: path !== "" });
  return { ...built, warnings: [...warnings, ...built.warnings] };
}

/**
 * Handles variables that a flag overrides. The etcd replacement rejects them, as etcd does. `portal
 * server` only warns.
 */
function checkShadowedVariables(
  program: Program,
  shadowed: readonly string[],
  warnings: string[],
): void {
  const first = shadowed[0];
  if (first === undefined) return;
  const names = shadowed.map(environmentName);
  if (program === "etcd") {
    throw new ConfigError(
      `conflicting environment variable ${names[0]} is shadowed by corresponding command-line flag`,
      { hint: `Unset the variable or remove --${first}.` },
    );
  }
  warnings.push(`${names.join(", ")} ignored: the command line takes precedence`);
}

/** Builds the configuration from the texts of the flags that are set. Throws a ConfigError if they are inconsistent. */
export function buildServerConfig(
  program: Program,
  texts: FlagTexts,
  { fromFile = false }: { readonly fromFile?: boolean } = {},
): ParsedConfig {
  const settings = readFlagSettings(texts);
  if (settings.ignored.discoveryFallback === "proxy" && !fromFile) {
    throw new ConfigError(
      `v2 proxy is deprecated, and --discovery-fallback can't be configured as "proxy"`,
      {
        hint: "Remove the flag. To run a proxy, use the command `gateway start` or `grpc-proxy start`.",
      },
    );
  }
  const config = resolveSettings(program, settings, texts, fromFile);
  const warnings = [...validate(config, settings, texts), ...ignoredFlagWarnings(config, texts)];
  return { config, warnings, loggableSettings: loggableSettings(texts) };
}

function resolveSettings(
  program: Program,
  settings: FlagSettings,
  texts: FlagTexts,
  fromFile: boolean,
) {
  const { server, autoCompaction, ignored: _, ...groups } = settings;
  const { member, maintenance, auth } = groups;
  const { name, peerUrls } = member;
  const features = server.featureGates.enabled;
  const isLogStructured = program === "etcd" || structuredLogFlags.some((flag) => texts.has(flag));
  return {
    ...server,
    ...groups,
    program,
    dataDir: server.dataDir || defaultDataDirs[program](name),
    advertiseClientUrls: resolveAdvertiseClientUrls(program, server, texts, fromFile),
    listenNativeUrls: resolveNativeUrls(program, server, texts),
    /** If false, the native protocol is served only if its default port is free. */
    requiresNativeListener: texts.has("listen-native-urls"),
    /** If false, the peer URLs are the defaults, which a member without peers does not need. */
    requiresPeerListener: program === "etcd" || texts.has("listen-peer-urls"),
    /** Source address of connections to other members. If undefined, the operating system chooses it. */
    peerLocalAddress: features.has("SetMemberLocalAddr") ? localAddressFrom(peerUrls) : undefined,
    member: {
      ...member,
      initialCluster: texts.get("initial-cluster") ? member.initialCluster : [{ name, peerUrls }],
      // As in etcd, a cluster that is bootstrapped by discovery derives its IDs from the discovery token.
      clusterToken: groups.discovery.token || member.clusterToken,
      flushDelayMs: flushDelayIntervals * member.flushIntervalMs,
    },
    maintenance: {
      ...maintenance,
      autoCompaction: resolveAutoCompaction(autoCompaction),
      compactHashCheckMs: features.has("CompactHashCheck") ? maintenance.compactHashCheckMs : 0,
    },
    // Peer TLS inherits the protocol versions, cipher suites and certificate validity, which have no peer flags.
    peerTls: { ...groups.tls, ...groups.peerTls },
    auth: {
      ...auth,
      bcryptCost: isBcryptCost(auth.bcryptCost) ? auth.bcryptCost : defaultBcryptCost,
    },
    discovery: resolveDiscovery(groups.discovery),
    tracing: resolveTracing(groups.tracing),
    log: resolveLogSettings(groups.log, isLogStructured),
  };
}

/** The etcd replacement opens only etcd's ports, unless the native protocol is requested explicitly. */
function resolveNativeUrls(
  program: Program,
  server: FlagSettings["server"],
  texts: FlagTexts,
): readonly ListenUrl[] {
  if (texts.has("listen-native-urls")) return server.listenNativeUrls;
  return program === "portal" ? defaultNativeUrls(server.listenClientUrls) : [];
}

/**
 * etcd requires --advertise-client-urls whenever --listen-client-urls is set. `portal server` advertises the listen URLs
 * instead, unless one of them is a wildcard address.
 */
function resolveAdvertiseClientUrls(
  program: Program,
  { listenClientUrls, advertiseClientUrls }: FlagSettings["server"],
  texts: FlagTexts,
  fromFile: boolean,
): readonly string[] {
  const isImplied = texts.has("listen-client-urls") && !texts.has("advertise-client-urls");
  if (!isImplied || (program === "etcd" && fromFile)) return advertiseClientUrls;
  if (program === "portal" && !listenClientUrls.some(isWildcard))
    return listenClientUrls.map(({ url }) => url);
  throw new ConfigError(
    "--advertise-client-urls is required when --listen-client-urls is set explicitly",
    { hint: "Add --advertise-client-urls with the address that clients can reach." },
  );
}

/** Returns warnings about deprecated flags, and about flags and feature gates that have no effect in Portal. */
function ignoredFlagWarnings({ featureGates }: ServerConfig, texts: FlagTexts): string[] {
  const warnings: string[] = [];
  const ignored: string[] = [];
  for (const [name, text] of texts) {
    const deprecation = deprecationWarnings[name];
    if (deprecation !== undefined) warnings.push(deprecation);
    else if (isIgnoredFlag(flags[name]) && text !== flags[name].defaultText)
      ignored.push(`--${name}`);
  }
  ignored.push(...featureGates.ignored.map((gate) => `${gate} in --feature-gates`));
  if (ignored.length > 0)
    warnings.push(`accepted for compatibility, but ignored: ${ignored.join(", ")}`);
  return warnings;
}
