// A group's statistics. The names match Go's groupcache, so existing dashboards keep working.

import type { CacheStats } from "./cache/byte-cache.ts";

/** The counters of one group in this process. */
export interface GroupStats {
  /** Number of gets, including those from peers. */
  readonly gets: number;
  /** Number of gets that came from peers. */
  readonly peerGets: number;
  /** Number of gets served from the main cache or the cache of copies. */
  readonly hits: number;
  /** Number of gets that missed both local caches. */
  readonly loads: number;
  /** Number of loads that remained after concurrent loads of the same key were merged. */
  readonly loadsDeduped: number;
  /** Number of values fetched from other peers. */
  readonly peerLoads: number;
  /** Number of failed fetches, because the peer was unreachable or its `load` threw. */
  readonly peerErrors: number;
  /**
   * Number of successful local `load` calls, including those that found no value. `localLoadErrs`
   * counts the failures.
   */
  readonly localLoads: number;
  /** Number of local `load` calls that failed. */
  readonly localLoadErrs: number;
  /**
   * Number of values that were not cached because they exceeded `valueBytesMax` or the group's
   * capacity.
   */
  readonly oversized: number;
  /** The cache of values that this process owns or loaded. */
  readonly main: CacheStats;
  /** The cache of copies of values that other peers own. */
  readonly copies: CacheStats;
}

/**
 * Flattens the statistics to name-value pairs. The two caches' counters get names such as
 * "main.hits".
 */
export function countersOf(stats: GroupStats): [name: string, value: number][] {
  const { main, copies, ...counters } = stats;
  const nested = Object.entries({ main, copies }).flatMap(([cache, numbers]) =>
    Object.entries(numbers).map(([name, value]): [string, number] => [`${cache}.${name}`, value]),
  );
  return [...Object.entries(counters), ...nested];
}

/** The group's own counters. The two caches keep theirs separately. */
export class GroupCounters {
  gets = 0;
  peerGets = 0;
  hits = 0;
  loads = 0;
  loadsDeduped = 0;
  peerLoads = 0;
  peerErrors = 0;
  localLoads = 0;
  localLoadErrs = 0;
  oversized = 0;
}
