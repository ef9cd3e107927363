// Exposes a cache's statistics as Prometheus metrics. They are collected at scrape time, so they
// add no cost to gets.

import { Counter, Gauge, type Registry } from "prom-client";
import type { GroupStats } from "./group-stats.ts";

type Row = readonly [name: string, help: string, read: (stats: GroupStats) => number];

const counters: readonly Row[] = [
  ["gets_total", "Gets, including those from peers", (stats) => stats.gets],
  ["peer_gets_total", "Gets that came from peers", (stats) => stats.peerGets],
  ["hits_total", "Gets answered from this process's caches", (stats) => stats.hits],
  ["loads_total", "Gets that missed this process's caches", (stats) => stats.loads],
  [
    "loads_deduped_total",
    "Loads after concurrent loads of the same key were merged",
    (stats) => stats.loadsDeduped,
  ],
  ["peer_loads_total", "Values fetched from other peers", (stats) => stats.peerLoads],
  ["peer_errors_total", "Fetches from other peers that failed", (stats) => stats.peerErrors],
  ["local_loads_total", "Values loaded by this process", (stats) => stats.localLoads],
  ["local_load_errs_total", "Loads by this process that failed", (stats) => stats.localLoadErrs],
  ["oversized_total", "Values that were too large to be cached", (stats) => stats.oversized],
];

const cacheRows = [
  ["gets_total", Counter, "gets"],
  ["hits_total", Counter, "hits"],
  ["evictions_total", Counter, "evictions"],
  ["bytes", Gauge, "bytes"],
  ["items", Gauge, "items"],
] as const;

export interface Counted {
  readonly name: string;
  readonly stats: GroupStats;
}

/**
 * Registers the `groupcache_*` metrics and returns a function that removes them. Throws if the
 * registry already has them.
 */
export function addMetrics(registry: Registry, groups: () => Iterable<Counted>): () => void {
  const registers = [registry];
  const names: string[] = [];
  for (const [name, help, read] of counters) {
    names.push(`groupcache_${name}`);
    new Counter({
      name: `groupcache_${name}`,
      help,
      labelNames: ["group"],
      registers,
      collect() {
        this.reset();
        for (const { name: group, stats } of groups()) this.inc({ group }, read(stats));
      },
    });
  }
  for (const [name, Metric, field] of cacheRows) {
    names.push(`groupcache_cache_${name}`);
    new Metric({
      name: `groupcache_cache_${name}`,
      help: `Cache ${field}. The cache label is "main" for owned values and "copies" for values that other peers own`,
      labelNames: ["group", "cache"],
      registers,
      collect() {
        this.reset();
        for (const { name: group, stats } of groups()) {
          for (const cache of ["main", "copies"] as const) {
            this.inc({ group, cache }, stats[cache][field]);
          }
        }
      },
    });
  }
  return () => {
    for (const name of names) registry.removeSingleMetric(name);
  };
}
