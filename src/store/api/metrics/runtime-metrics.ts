// Publishes the closest Node.js equivalents of the `go_*` metrics that etcd's dashboards show. A
// metric with no equivalent is always zero, and its help text says so.

import { getHeapStatistics } from "node:v8";
import type { MetricRegistry } from "../../../base/metrics/metric-registry.ts";
import { readEnvironment } from "../../../io/platform/environment.ts";
import { residentBytes } from "../../../io/runtime/process-stats.ts";

const none = "Always zero: Node.js has no equivalent.";

/** Gauges that have no equivalent in Node.js. */
const withoutCounterpart = [
  "go_memstats_buck_hash_sys_bytes",
  "go_memstats_gc_sys_bytes",
  "go_memstats_last_gc_time_seconds",
  "go_memstats_mcache_inuse_bytes",
  "go_memstats_mcache_sys_bytes",
  "go_memstats_mspan_inuse_bytes",
  "go_memstats_mspan_sys_bytes",
  "go_memstats_stack_inuse_bytes",
  "go_memstats_stack_sys_bytes",
  "go_memstats_heap_objects",
];

export function registerRuntimeMetrics(registry: MetricRegistry): void {
  const heap = (name: string, help: string, read: (stats: MemoryStats) => number) =>
    registry.gauge(`go_memstats_${name}`, help, () => read(readMemoryStats()));
  heap("alloc_bytes", "JavaScript objects and buffers in use.", (f) => f.used + f.external);
  heap("heap_alloc_bytes", "JavaScript objects in use.", (f) => f.used);
  heap("heap_inuse_bytes", "JavaScript objects in use.", (f) => f.used);
  heap("heap_idle_bytes", "Unused JavaScript heap.", (f) => f.total - f.used);
  heap(
    "heap_released_bytes",
    "JavaScript heap that is not backed by physical memory.",
    (f) => f.total - f.physical,
  );
  heap("heap_sys_bytes", "Total size of the JavaScript heap.", (f) => f.total);
  heap("next_gc_bytes", "Size limit of the JavaScript heap.", (f) => f.limit);
  heap("other_sys_bytes", "Buffers outside the JavaScript heap.", (f) => f.external);
  heap("sys_bytes", "Resident memory.", (f) => f.resident);
  for (const name of withoutCounterpart) registry.gauge(name, none, () => 0);
  for (const name of ["alloc_bytes_total", "frees_total", "mallocs_total"]) {
    registry.counter(`go_memstats_${name}`, none, () => 0);
  }
  registry.gauge("go_gc_gogc_percent", none, () => 0);
  registry.gauge("go_gc_gomemlimit_bytes", "Size limit of the JavaScript heap.", () => {
    return readMemoryStats().limit;
  });
  registry.summary(
    "go_gc_duration_seconds",
    "Always zero: see portal_pause_seconds_total.",
    () => ({
      quantiles: [0, 0.25, 0.5, 0.75, 1].map((share) => [share, 0] as const),
      sum: 0,
      count: 0,
    }),
  );
  registry.gauge("go_goroutines", "Active handles and requests of the event loop.", () => {
    return process.getActiveResourcesInfo().length;
  });
  registry.gauge("go_threads", "The main thread plus the size of libuv's thread pool.", () => {
    return 1 + Number(readEnvironment().UV_THREADPOOL_SIZE ?? 4);
  });
  registry.gauge("go_sched_gomaxprocs_threads", "Threads that run JavaScript.", () => 1);
  const { version } = process;
  registry.labelled("gauge", "go_info", "Version of Node.js.", () => [[{ version }, 1]]);
  registry.labelled("gauge", "etcd_server_go_version", "Version of Node.js.", () => [
    [{ server_go_version: version }, 1],
  ]);
}

interface MemoryStats {
  readonly used: number;
  readonly total: number;
  readonly physical: number;
  readonly limit: number;
  readonly external: number;
  readonly resident: number;
}

function readMemoryStats(): MemoryStats {
  const heap = getHeapStatistics();
  return {
    used: heap.used_heap_size,
    total: heap.total_heap_size,
    physical: Math.min(heap.total_physical_size, heap.total_heap_size),
    limit: heap.heap_size_limit,
    external: heap.external_memory,
    resident: residentBytes(),
  };
}
