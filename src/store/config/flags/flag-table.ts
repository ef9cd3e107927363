// The table of all server flags. Names, types and defaults match etcd 3.7.3, except for flags
// in `portalOnlyFlags`.
//
// Flags are grouped by the component that consumes them, and keyed by the name under which that
// component reads the setting. The command line, the environment, configuration files, the help and
// the type of the settings are all derived from this table. CONTRIBUTING.md explains how to add a
// flag.

import { authFlags, httpFlags, kvFlags, watchFlags } from "./api-flags.ts";
import { discoveryFlags } from "./discovery-flags.ts";
import { type Flag, type FlagTable, readSettings, type SettingsOf } from "./flag.ts";
import { ignoredFlags } from "./ignored-flags.ts";
import { inFlightFlags, longRangeFlags } from "./limit-flags.ts";
import { auditFlags, logFlags, tracingFlags } from "./log-flags.ts";
import { autoCompactionFlags, maintenanceFlags, memberFlags } from "./member-flags.ts";
import { serverFlags } from "./server-flags.ts";
import { clientTlsFlags, peerTlsFlags } from "./tls-flags.ts";

/** The groups of flags, in the order in which the help lists them. */
export const flagGroups = {
  server: { title: "Server", flags: serverFlags },
  member: { title: "Member, Raft and storage", flags: memberFlags },
  discovery: { title: "Discovery", flags: discoveryFlags },
  autoCompaction: { title: "Automatic compaction", flags: autoCompactionFlags },
  maintenance: { title: "Maintenance", flags: maintenanceFlags },
  tls: { title: "Client TLS", flags: clientTlsFlags },
  peerTls: { title: "Peer TLS", flags: peerTlsFlags },
  auth: { title: "Authentication", flags: authFlags },
  http: { title: "HTTP", flags: httpFlags },
  watch: { title: "Watches", flags: watchFlags },
  kv: { title: "Request size limits", flags: kvFlags },
  inFlight: { title: "Concurrency limits (Portal only)", flags: inFlightFlags },
  longRanges: { title: "Limits on long ranges (Portal only)", flags: longRangeFlags },
  log: { title: "Logging", flags: logFlags },
  audit: { title: "Audit log (Portal only)", flags: auditFlags },
  tracing: { title: "Tracing", flags: tracingFlags },
  ignored: { title: "Accepted for compatibility, without effect", flags: ignoredFlags },
} satisfies Readonly<Record<string, { readonly title: string; readonly flags: FlagTable }>>;

type Groups = typeof flagGroups;
type NamesOf<Table extends FlagTable> = Table[keyof Table]["name"];
type DeclaredName = { [Group in keyof Groups]: NamesOf<Groups[Group]["flags"]> }[keyof Groups];

/** The name of a flag of `portal server`, without the leading dashes, for example "data-dir". */
export type FlagName = keyof typeof flags;

/** The texts of the flags that are set. */
export type FlagTexts = ReadonlyMap<FlagName, string>;

/**
 * The setting that each flag yields, by group, before settings that depend on each other are
 * resolved.
 */
export type FlagSettings = {
  readonly [Group in keyof Groups]: SettingsOf<Groups[Group]["flags"]>;
};

/** Every flag, by name. */
export const flags = Object.fromEntries(
  Object.values(flagGroups).flatMap((group) =>
    Object.values<Flag>(group.flags).map((flag) => [flag.name, flag]),
  ),
) as Readonly<Record<DeclaredName, Flag>>;

export const flagNames = Object.keys(flags) as readonly FlagName[];

/** The flags that etcd does not have. test/interop/flags.test.mjs compares them with its help. */
export const portalOnlyFlags: ReadonlySet<string> = new Set<FlagName>([
  "absent-voter-timeout",
  "accept-log-loss",
  "audit-log",
  "audit-read-prefixes",
  "auto-disarm",
  "auto-repair",
  "bbolt-on-stop",
  "blocking-wal-writes",
  "client-cert-allowed-cn",
  "compact-when-full",
  "io-threads",
  "limits-file",
  "listen-native-urls",
  "log-key-levels",
  "max-repairs-per-hour",
  "read-mode",
  "rejoin",
  "scrub-interval",
  ...[...Object.values(inFlightFlags), ...Object.values(longRangeFlags)].map(({ name }) => name),
]);

export function isFlagName(name: string): name is FlagName {
  return Object.hasOwn(flags, name);
}

/** Reads the settings of all groups. A flag that is absent from `texts` takes its default. */
export function readFlagSettings(texts: FlagTexts): FlagSettings {
  const entries = Object.entries(flagGroups).map(([key, group]) => [
    key,
    readSettings<FlagTable>(group.flags, texts),
  ]);
  return Object.fromEntries(entries) as FlagSettings;
}
