// What a group counts. The names are groupcache's, so that its dashboards and habits go on working.

import type { CacheStats } from "./byte-cache.ts";

export interface GroupStats {
  /** All gets, those of peers too. */
  readonly gets: number;
  /** Gets that came from peers. */
  readonly peerGets: number;
  /** Gets that one of the two caches answered. */
  readonly hits: number;
  /** Gets that no cache of this process answered. */
  readonly loads: number;
  /** What was left of them once those for the same key at the same time were one. */
  readonly loadsDeduped: number;
  /** Values that another peer gave. */
  readonly peerLoads: number;
  /** Asking another peer failed: no way to it, or its `load` threw. */
  readonly peerErrors: number;
  /** How often `load` ran here and gave a value or undefined, and how often it failed. */
  readonly localLoads: number;
  readonly localLoadErrs: number;
  /** Not kept, for being larger than `valueBytesMax` or than the group. */
  readonly oversized: number;
  /** What this process owns or loaded. */
  readonly main: CacheStats;
  /** Copies of what other peers own. */
  readonly copies: CacheStats;
}

/** All numbers with their names; those of the two caches as "main.hits". */
export function countersOf(stats: GroupStats): [name: string, value: number][] {
  const { main, copies, ...counters } = stats;
  const nested = Object.entries({ main, copies }).flatMap(([cache, numbers]) =>
    Object.entries(numbers).map(([name, value]): [string, number] => [`${cache}.${name}`, value]),
  );
  return [...Object.entries(counters), ...nested];
}

/** What is counted, without what the caches tell. */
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
