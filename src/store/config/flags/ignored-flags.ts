// etcd flags that have no effect in Portal. They are accepted so that scripts written for etcd run
// unchanged.

import { boolean, choice, duration, type Flag, number, text } from "./flag.ts";

/** Each help text describes what the flag does in etcd. */
export const ignoredFlags = {
  maxSnapshots: number("max-snapshots", 5, "Number of snapshot files to keep. Deprecated in etcd."),
  memoryMlock: boolean("memory-mlock", false, "Lock the process's pages in memory."),
  freelistType: text("backend-bbolt-freelist-type", "map", "Type of free list that bbolt uses."),
  reusePort: boolean("socket-reuse-port", false, "Set SO_REUSEPORT on listeners."),
  reuseAddress: boolean("socket-reuse-address", false, "Set SO_REUSEADDR on listeners."),
  raftReadTimeoutMs: duration("raft-read-timeout", 5_000, "Read timeout of peer connections."),
  raftWriteTimeoutMs: duration("raft-write-timeout", 5_000, "Write timeout of peer connections."),
  downgradeCheckMs: duration(
    "downgrade-check-time",
    5_000,
    "Interval between checks of whether a downgrade has finished.",
  ),
  discoveryKeepaliveMs: duration(
    "discovery-keepalive-time",
    2_000,
    "Interval between keepalive pings to the discovery service.",
  ),
  discoveryKeepaliveTimeoutMs: duration(
    "discovery-keepalive-timeout",
    6_000,
    "Timeout of a keepalive ping to the discovery service.",
  ),
  discoveryFallback: choice(
    "discovery-fallback",
    ["exit", "proxy"],
    'Action to take when discovery fails. Only "exit" is accepted.',
  ),
  discoveryProxy: text("discovery-proxy", "", "HTTP proxy for requests to the discovery service."),
  v2Deprecation: choice(
    "v2-deprecation",
    ["write-only", "write-only-skip-check", "write-only-drop-data", "gone"],
    "Deprecation phase of the v2 store. Deprecated in etcd.",
  ),
};

export function isIgnoredFlag(flag: Flag): boolean {
  return Object.values<Flag>(ignoredFlags).includes(flag);
}

/**
 * Flags of etcd 2 that etcd itself still accepts and ignores. They take no value, and the help
 * omits them.
 */
export const obsoleteFlags: ReadonlySet<string> = new Set([
  "cluster-active-size",
  "cluster-remove-delay",
  "cluster-sync-interval",
  "config",
  "force",
  "max-result-buffer",
  "max-retry-attempts",
  "peer-heartbeat-interval",
  "peer-election-timeout",
  "retry-interval",
  "snapshot",
  "test.coverprofile",
  "test.outputdir",
  "v",
  "vv",
]);
