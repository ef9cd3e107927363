// Process metrics, under the names that the Prometheus client libraries use.

import type { MetricRegistry, Sample } from "../../../base/metrics/metric-registry.ts";
import { type ProcessStats, readProcessStats } from "../../../io/runtime/process-stats.ts";

/**
 * `startedSeconds` is the start of the process in Unix time. A statistic that the platform does not
 * provide is omitted.
 */
export function registerProcessMetrics(registry: MetricRegistry, startedSeconds: number): void {
  const publish = (
    type: "counter" | "gauge",
    name: string,
    help: string,
    pick: (stats: ProcessStats) => number | undefined,
  ) => {
    registry.labelled(type, name, help, (): Sample[] => {
      const value = pick(readProcessStats());
      return value === undefined ? [] : [[{}, value]];
    });
  };
  publish("counter", "process_cpu_seconds_total", "CPU time spent.", (stats) => stats.cpuSeconds);
  publish(
    "gauge",
    "process_start_time_seconds",
    "Start time of the process, in seconds since the Unix epoch.",
    () => startedSeconds,
  );
  publish("gauge", "process_resident_memory_bytes", "Resident memory.", (f) => f.residentBytes);
  publish("gauge", "process_virtual_memory_bytes", "Virtual memory.", (f) => f.virtualBytes);
  publish("gauge", "process_open_fds", "Open file descriptors.", (f) => f.openDescriptors);
  publish(
    "gauge",
    "process_max_fds",
    "Maximum number of open file descriptors.",
    (f) => f.maxDescriptors,
  );
  publish("gauge", "os_fd_used", "Open file descriptors.", (f) => f.openDescriptors);
  publish(
    "gauge",
    "os_fd_limit",
    "Maximum number of open file descriptors.",
    (f) => f.maxDescriptors,
  );
  publish(
    "gauge",
    "nodejs_heap_size_used_bytes",
    "JavaScript heap in use.",
    (f) => f.heapUsedBytes,
  );
  publish(
    "gauge",
    "nodejs_external_memory_bytes",
    "Memory in buffers outside the JavaScript heap.",
    (f) => f.externalBytes,
  );
}
