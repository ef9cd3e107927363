// Builds a member's configuration from its command line, environment or configuration file, with
// etcd's defaults and precedence.

import { ConfigError } from "./config-error.ts";
import { withRecordedCompaction } from "./embedded-compaction.ts";
import { type FlagName, type FlagTexts, flags, readFlagSettings } from "./flags/flag-table.ts";
import { isIgnoredFlag } from "./flags/ignored-flags.ts";
import { translateLegacyFlags } from "./flags/legacy-flags.ts";
import { type LoggableSettings, loggableSettings } from "./flags/loggable-settings.ts";
import { LimitsFile } from "./limits-file.ts";
import { type Program, resolveSettings, type ServerConfig } from "./resolve-settings.ts";
import {
  buildLeniently,
  dataDirOf,
  hasData,
  toleratedWarning,
  withoutUnusedTlsFiles,
} from "./restart-settings.ts";
import {
  environmentName,
  parseArguments,
  parseEnvironment,
  type RawFlagTexts,
} from "./sources/arguments.ts";
import { addSettingsBesideFile, type SettingsBesideFile } from "./sources/beside-file.ts";
import { normalizeFlagValue } from "./sources/normalize-flag-value.ts";
import { validate } from "./validate.ts";

export type { Program, ServerConfig };

export interface ParsedConfig {
  readonly config: ServerConfig;
  /** Warnings for the operator, each to be logged once. */
  readonly warnings: readonly string[];
  /** The value of every flag with secrets masked, for the startup log line. */
  readonly loggableSettings: LoggableSettings;
}

/** etcd's own deprecation warnings. */
const deprecationWarnings: Readonly<Partial<Record<FlagName, string>>> = {
  "max-snapshots": "--max-snapshots is deprecated in 3.6 and will be decommissioned in 3.8.",
  "v2-deprecation":
    "--v2-deprecation is deprecated and scheduled for removal in v3.8. The default value is enforced, ignoring user input.",
};

/**
 * Builds the configuration from `argv`, which holds only flags, and the environment. As in etcd, a
 * configuration file replaces both, except for Portal's own settings. Returns "help" or "version" if
 * the command line asks for one. Throws a ConfigError for invalid settings.
 */
export async function parseServerConfig(
  program: Program,
  argv: readonly string[],
  environment: Readonly<Record<string, string | undefined>>,
): Promise<ParsedConfig | "help" | "version"> {
  const deferred: ConfigError[] = [];
  const commandLine = parseArguments(argv, deferred);
  if (commandLine.request !== undefined) return commandLine.request;
  const variablePath = environment.ETCD_CONFIG_FILE ?? "";
  const path =
    commandLine.configFile || normalizeFlagValue("config-file", variablePath, "ETCD_CONFIG_FILE");
  const warnings = [...commandLine.warnings];
  let texts: RawFlagTexts;
  if (path !== "") {
    const file = await readFileSettings(
      program,
      { path, commandLine: commandLine.texts, environment },
      deferred,
    );
    texts = file.texts;
    warnings.push(...file.warnings);
    if (commandLine.configFile && variablePath && variablePath !== path)
      warnings.push("ETCD_CONFIG_FILE ignored: the command line takes precedence");
  } else {
    const variables = parseEnvironment(environment, commandLine.texts, deferred);
    warnings.push(...variables.warnings);
    checkShadowedVariables(program, variables.shadowed, warnings);
    texts = new Map([...variables.texts, ...commandLine.texts]);
  }
  const current = translateLegacyFlags(texts, warnings);
  if (deferred.length > 0 && !hasData(program, current)) throw deferred[0];
  warnings.push(...deferred.map(toleratedWarning));
  const complete = withRecordedCompaction(dataDirOf(program, current), current, warnings);
  const built = buildServerConfig(program, complete, { fromFile: path !== "" });
  return { ...built, warnings: [...warnings, ...built.warnings] };
}

async function readFileSettings(
  program: Program,
  beside: Omit<SettingsBesideFile, "check">,
  deferred: ConfigError[],
) {
  const { readConfigFile } = await import("./sources/config-file.ts");
  const check = async (texts: RawFlagTexts) => {
    const { config } = buildServerConfig(program, translateLegacyFlags(texts, []), {
      fromFile: true,
    });
    if (config.limitsFile) await LimitsFile.load(config.limitsFile);
  };
  return addSettingsBesideFile(readConfigFile(beside.path, deferred), { ...beside, check });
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

/**
 * Builds the configuration from the texts of the flags that are set. Throws a ConfigError if they
 * are inconsistent.
 */
export function buildServerConfig(
  program: Program,
  given: FlagTexts,
  { fromFile = false }: { readonly fromFile?: boolean } = {},
): ParsedConfig {
  const texts = withoutSampleCluster(given);
  if (!hasData(program, texts)) return buildStrictly(program, texts, fromFile);
  const tolerated: string[] = [];
  const built = buildLeniently(texts, (one) => buildStrictly(program, one, fromFile), tolerated);
  const config = withoutUnusedTlsFiles(built.config, texts);
  return { ...built, config, warnings: [...tolerated, ...built.warnings] };
}

/**
 * Sample files spell out etcd's default for --initial-cluster. Like etcd, treat that value as unset if
 * the member has another name or uses discovery.
 */
function withoutSampleCluster(texts: FlagTexts): FlagTexts {
  const isOverridden =
    (texts.get("name") || "default") !== "default" ||
    texts.get("discovery-srv") ||
    texts.get("discovery-endpoints");
  const isSample = texts.get("initial-cluster") === "default=http://localhost:2380";
  return isSample && isOverridden ? new Map(texts).set("initial-cluster", "") : texts;
}

function buildStrictly(program: Program, texts: FlagTexts, fromFile: boolean): ParsedConfig {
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

/**
 * Returns warnings about deprecated flags, and about flags and feature gates that have no effect in
 * Portal.
 */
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

/** Returns the time in milliseconds after which etcd gives up a request that waits for the cluster. */
export function requestTimeoutOf({ member }: Pick<ServerConfig, "member">): number {
  return 5000 + 2 * member.electionTimeoutMs;
}
