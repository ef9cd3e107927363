// The entry point `portal-kv/groupcache`, a cache that several processes share.

// Exports for applications.

export { toJson } from "../base/encoding/strict-json.ts";
export type { GivenBytes } from "../base/encoding/to-bytes.ts";
export { Status, type StatusCode, StatusError } from "../base/status.ts";
export type { CacheStats, Eviction } from "./cache/byte-cache.ts";
export type { GetOptions, Group, GroupOptions, SetOptions } from "./group.ts";
export { GroupCache, type GroupCacheOptions } from "./group-cache.ts";
export type { GroupStats } from "./group-stats.ts";
export type { Load, Loaded } from "./loader.ts";
export { type DiscoverOptions, discover } from "./peers/discovery.ts";

// Exports for libraries that build on the cache.

export type { GroupCacheDependencies } from "./group-cache.ts";
export type { PeerDirectory, PeerDirectoryEvents, PeerMembership } from "./peers/discovery.ts";
