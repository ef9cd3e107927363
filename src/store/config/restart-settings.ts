// Lets a member with data start with the settings that etcd ran on. etcd reads the bootstrap flags
// only while it has no WAL, reads TLS files only for the listeners that use them, and does not check
// some values at all. Portal reports such mistakes to a new member, whose operator is present. For an
// existing member they only cause a warning, because they must not stop a takeover or a restart.

import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { parseDuration } from "../../base/text/durations.ts";
import { ConfigError } from "./config-error.ts";
import { type FlagName, type FlagTexts, flags, isFlagName } from "./flags/flag-table.ts";
import { isIgnoredFlag } from "./flags/ignored-flags.ts";
import { defaultDataDirs } from "./flags/server-flags.ts";
import { clientTlsFlags, peerTlsFlags } from "./flags/tls-flags.ts";
import type { Program, ServerConfig } from "./resolve-settings.ts";

/** Returns true if the settings select a WAL that exists, which is also etcd's test. */
export function hasData(program: Program, texts: FlagTexts): boolean {
  try {
    const walDir = texts.get("wal-dir") || join(dataDirOf(program, texts), "member", "wal");
    return readdirSync(walDir).some((name) => name.endsWith(".wal"));
  } catch {
    return false;
  }
}

export function dataDirOf(program: Program, texts: FlagTexts): string {
  return texts.get("data-dir") || defaultDataDirs[program](texts.get("name") || "default");
}

export function toleratedWarning({ message }: ConfigError): string {
  return `tolerated because this member already has data: ${message}`;
}

/** Invalid values that etcd runs with, and their replacements. Without one, the default applies. */
const uncheckedValues: readonly (readonly [FlagName, RegExp, string?])[] = [
  ["metrics", /^/],
  ["logger", /^capnslog$/],
  ["log-format", /^$/],
  ["log-level", /^$/],
  ["log-level", /^warning$/i, "warn"],
  ["max-concurrent-streams", /^0$/],
  ["max-txn-ops", /^0$/],
  ["self-signed-cert-validity", /^0$/],
  ["backend-batch-limit", /^-\d+$/],
  ["compaction-batch-limit", /^-\d+$/],
  ["distributed-tracing-sampling-rate", /^-\d+$/],
  ["quota-backend-bytes", /^-\d+$/, "-1"],
  ["max-learners", /^-\d+$/, "0"],
];

/**
 * Returns what a member with data uses in place of an invalid value, where `text` is undefined to
 * leave the flag unset. Returns undefined if the value is never tolerated.
 */
export function replacementOf(
  name: string,
  value: string,
): { readonly text: string | undefined } | undefined {
  if (isUnreadOnRestart(name)) return { text: undefined };
  const found = uncheckedValues.find(([flag, pattern]) => flag === name && pattern.test(value));
  return found && { text: found[2] };
}

/** Returns true for a bootstrap flag, a flag without effect, or one that etcd no longer knows. */
export function isUnreadOnRestart(name: string): boolean {
  return !isFlagName(name) || isIgnoredFlag(flags[name]) || isBootstrapFlag(name);
}

/**
 * Calls `build`, and removes the cause of each ConfigError that etcd would not have raised. Appends a
 * warning for each of them, and rethrows any other error.
 */
export function buildLeniently<Result>(
  texts: FlagTexts,
  build: (texts: FlagTexts) => Result,
  warnings: string[],
): Result {
  const failureOf = (candidate: FlagTexts): ConfigError | undefined => {
    try {
      build(candidate);
      checkUnusedPeerFiles(candidate);
      return undefined;
    } catch (error) {
      if (error instanceof ConfigError) return error;
      throw error;
    }
  };
  const failure = failureOf(texts);
  if (failure === undefined) return build(texts);
  // A repair changes nothing when it is applied again, so the recursion ends.
  const repaired = [
    withoutBootstrapFlags,
    withoutUnusedClientTls,
    withoutUnusedPeerTls,
    withRetentionInRevisions,
  ]
    .map((repair) => repair(texts))
    .find((candidate) => failureOf(candidate)?.message !== failure.message);
  if (repaired === undefined) throw failure;
  warnings.push(toleratedWarning(failure));
  return buildLeniently(repaired, build, warnings);
}

/** Turns client TLS off if no listener uses it, so that its files are not read. */
export function withoutUnusedTlsFiles(config: ServerConfig, texts: FlagTexts): ServerConfig {
  if (usesTls(texts, clientListenFlags)) return config;
  return { ...config, tls: { ...config.tls, certFile: "", autoTls: false } };
}

/**
 * Throws if a peer file is missing although this member's peer URLs do not use TLS. Files that exist
 * stay in use, because the member needs them to dial others while a cluster switches to TLS.
 */
function checkUnusedPeerFiles(texts: FlagTexts): void {
  if (usesTls(texts, peerUrlFlags)) return;
  const missing = peerFileFlags.find(
    (name) => texts.get(name) && !existsSync(texts.get(name) ?? ""),
  );
  if (missing) throw new ConfigError(`--${missing}: ${texts.get(missing)} does not exist`);
}

function withoutUnusedPeerTls(texts: FlagTexts): FlagTexts {
  if (usesTls(texts, peerUrlFlags)) return texts;
  const unused = [...peerFileFlags, peerTlsFlags.allowedCommonNames.name];
  return new Map([...texts].filter(([name]) => !unused.includes(name)));
}

const peerFileFlags: readonly FlagName[] = Object.values(peerTlsFlags)
  .map(({ name }) => name)
  .filter((name) => name.endsWith("-file"));
const clientListenFlags: readonly FlagName[] = [
  "listen-client-urls",
  "listen-client-http-urls",
  "listen-metrics-urls",
  "listen-native-urls",
];
const peerUrlFlags: readonly FlagName[] = ["listen-peer-urls", "initial-advertise-peer-urls"];

function usesTls(texts: FlagTexts, urlFlags: readonly FlagName[]): boolean {
  return urlFlags.some((name) => /(^|,)\s*(https|unixs|tls):/i.test(texts.get(name) ?? ""));
}

function isBootstrapFlag(name: FlagName): boolean {
  return name === "initial-cluster" || name.startsWith("discovery");
}

function withoutBootstrapFlags(texts: FlagTexts): FlagTexts {
  return new Map([...texts].filter(([name]) => !isBootstrapFlag(name)));
}

function withoutUnusedClientTls(texts: FlagTexts): FlagTexts {
  if (usesTls(texts, clientListenFlags)) return texts;
  const { certFile, keyFile, clientCertFile, clientKeyFile, allowedCommonNames } = clientTlsFlags;
  const unused: readonly FlagName[] = [
    certFile,
    keyFile,
    clientCertFile,
    clientKeyFile,
    allowedCommonNames,
  ].map(({ name }) => name);
  return new Map([...texts].filter(([name]) => !unused.includes(name)));
}

/** In revision mode, etcd takes a duration's nanoseconds as the number of revisions to keep. */
function withRetentionInRevisions(texts: FlagTexts): FlagTexts {
  const durationMs = parseDuration(texts.get("auto-compaction-retention") ?? "");
  if (!/^revision$/i.test(texts.get("auto-compaction-mode") ?? "") || durationMs === undefined)
    return texts;
  const revisions = Math.min(Math.round(durationMs * 1e6), Number.MAX_SAFE_INTEGER);
  return new Map(texts).set("auto-compaction-retention", String(revisions));
}
