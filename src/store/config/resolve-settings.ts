// Resolves the settings that depend on other settings or on the program. Every other setting passes
// through unchanged from the flag table, so a new flag normally needs no code here.

import { hostOf } from "../../base/text/address.ts";
import { parseDuration } from "../../base/text/durations.ts";
import { isExternalAddress } from "../../io/net/ip-address.ts";
import { defaultBcryptCost, isBcryptCost } from "./auth-token.ts";
import { ConfigError } from "./config-error.ts";
import { resolveDiscovery } from "./discovery-settings.ts";
import type { FlagName, FlagSettings, FlagTexts } from "./flags/flag-table.ts";
import { flushDelayIntervals } from "./flags/member-flags.ts";
import { defaultDataDirs } from "./flags/server-flags.ts";
import { defaultNativeUrls, isWildcard, type ListenUrl } from "./listen-url.ts";
import { resolveAuditSettings, resolveLogSettings } from "./log-settings.ts";

/** The running command: `portal server`, or the drop-in replacement for the etcd binary. */
export type Program = "portal" | "etcd";

/**
 * A member's validated settings. The type is derived from the flag table, whose help texts describe
 * the settings.
 */
export type ServerConfig = Readonly<ReturnType<typeof resolveSettings>>;

/**
 * Setting any of these flags switches `portal server` from human-readable output to a structured
 * log.
 */
const structuredLogFlags: readonly FlagName[] = [
  "logger",
  "log-format",
  "log-level",
  "log-outputs",
  "enable-log-rotation",
];

/** Throws a ConfigError if settings that belong together conflict. */
export function resolveSettings(
  program: Program,
  settings: FlagSettings,
  texts: FlagTexts,
  fromFile: boolean,
) {
  const { server, autoCompaction, ignored: _, ...groups } = settings;
  const { member, maintenance, auth } = groups;
  const { name, peerUrls } = member;
  const { srvDomain, srvName } = groups.discovery;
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
    /**
     * Source address of connections to other members. If undefined, the operating system chooses
     * it.
     */
    peerLocalAddress: features.has("SetMemberLocalAddr") ? localAddressFrom(peerUrls) : undefined,
    member: {
      ...member,
      initialCluster: texts.get("initial-cluster") ? member.initialCluster : [{ name, peerUrls }],
      // A cluster that is bootstrapped by discovery derives its IDs from the discovery token.
      clusterToken: groups.discovery.token || member.clusterToken,
      flushDelayMs: flushDelayIntervals * member.flushIntervalMs,
    },
    maintenance: {
      ...maintenance,
      autoCompaction: resolveAutoCompaction(autoCompaction),
      compactHashCheckMs: features.has("CompactHashCheck") ? maintenance.compactHashCheckMs : 0,
    },
    // Peer TLS inherits the protocol versions, cipher suites and certificate validity, which have
    // no peer flags.
    peerTls: { ...groups.tls, ...groups.peerTls },
    auth: {
      ...auth,
      bcryptCost: isBcryptCost(auth.bcryptCost) ? auth.bcryptCost : defaultBcryptCost,
    },
    discovery: resolveDiscovery(groups.discovery),
    srvDiscovery: srvDomain === "" ? undefined : { domain: srvDomain, suffix: srvName },
    tracing: resolveTracing(groups.tracing),
    log: resolveLogSettings(groups.log, isLogStructured, groups.audit.output !== ""),
    slowRequests: { keyLevels: groups.log.keyLevels },
    audit: resolveAuditSettings(
      groups.audit,
      groups.log.outputs,
      texts.get("log-rotation-config-json"),
    ),
  };
}

/**
 * The etcd replacement opens only etcd's ports, unless the native protocol is requested explicitly.
 */
function resolveNativeUrls(
  program: Program,
  server: FlagSettings["server"],
  texts: FlagTexts,
): readonly ListenUrl[] {
  if (texts.has("listen-native-urls")) return server.listenNativeUrls;
  return program === "portal" ? defaultNativeUrls(server.listenClientUrls) : [];
}

/**
 * etcd requires --advertise-client-urls whenever --listen-client-urls is set. `portal server`
 * advertises the listen URLs instead, unless one of them is a wildcard address.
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

export type TracingSettings = Omit<FlagSettings["tracing"], "isEnabled">;

const maxPerMillion = 1_000_000;

/**
 * Returns undefined if tracing is disabled. Throws a ConfigError if the sampling rate is too high.
 */
function resolveTracing({
  isEnabled,
  ...settings
}: FlagSettings["tracing"]): TracingSettings | undefined {
  if (!isEnabled) return undefined;
  if (settings.perMillion > maxPerMillion) {
    throw new ConfigError(`tracing sampling rate must be less than ${maxPerMillion}`);
  }
  return settings;
}

const hourMs = 3_600_000;

/**
 * Returns the mode with the retention in milliseconds or revisions, or undefined if automatic
 * compaction is disabled. A number without a unit counts hours in periodic mode. Throws a
 * ConfigError if the retention is invalid.
 */
function resolveAutoCompaction({ mode, retention: text }: FlagSettings["autoCompaction"]) {
  const count = /^(\+?\d+)?$/.test(text) ? Number(text) : undefined;
  const fitsMode = mode === "periodic" || (count !== undefined && Number.isSafeInteger(count));
  const unit = mode === "periodic" ? hourMs : 1;
  const retention = count === undefined ? parseDuration(text) : count * unit;
  if (!fitsMode || retention === undefined || retention < 0) {
    const expected =
      mode === "periodic" ? 'hours or a duration, for example "5m"' : "a number of revisions";
    throw new ConfigError(`error parsing auto-compaction-retention: ${JSON.stringify(text)}`, {
      hint: `With --auto-compaction-mode ${mode}, the retention must be ${expected}.`,
    });
  }
  return retention === 0 ? undefined : { mode, retention };
}

/**
 * Implements the SetMemberLocalAddr feature gate. Connections to other members originate from this
 * member's advertised address, so that a certificate issued for that address is accepted even if
 * the machine has several.
 *
 * Returns the first IP address in the peer URLs that other machines can reach, or undefined if
 * there is none.
 */
export function localAddressFrom(advertisePeerUrls: readonly string[]): string | undefined {
  return advertisePeerUrls.map((url) => hostOf(new URL(url).host)).find(isExternalAddress);
}
