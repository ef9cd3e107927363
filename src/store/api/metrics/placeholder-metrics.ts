// Placeholders for etcd metrics that describe components that Portal does not have. They stay at
// zero, and their help texts say why. This keeps dashboard panels from showing "no data" and alerts
// on absent series from firing.

import { exponentialBounds, Histogram } from "../../../base/metrics/instruments.ts";
import type { MetricRegistry } from "../../../base/metrics/metric-registry.ts";

type Placeholder = readonly [name: string, type: "counter" | "gauge", help: string];

const bbolt = "Always zero: Portal has no B-tree pages to rebalance or spill.";
const v2 = "Always zero: there is no v2 store.";
const proxy = "Always zero: this process is not a gRPC proxy.";

const placeholders: readonly Placeholder[] = [
  ["etcd_debugging_store_expires_total", "counter", v2],
  ["etcd_debugging_store_watch_requests_total", "counter", v2],
  ["etcd_debugging_store_watchers", "gauge", v2],
  ["etcd_grpc_proxy_cache_hits_total", "gauge", proxy],
  ["etcd_grpc_proxy_cache_keys_total", "gauge", proxy],
  ["etcd_grpc_proxy_cache_misses_total", "gauge", proxy],
  ["etcd_grpc_proxy_events_coalescing_total", "counter", proxy],
  ["etcd_grpc_proxy_watchers_coalescing_total", "gauge", proxy],
  [
    "etcd_debugging_mvcc_pending_events_total",
    "gauge",
    "Always zero: watchers have no queues, and slow watchers read from history.",
  ],
  ["etcd_mvcc_db_open_read_transactions", "gauge", "Always zero: reads hold no transaction open."],
];

type PlaceholderHistogram = readonly [name: string, bounds: readonly number[], help: string];

const seconds = exponentialBounds(0.001, 2, 14);
const loop = "Always empty: Portal has no send loop for watch responses.";

const placeholderHistograms: readonly PlaceholderHistogram[] = [
  ["etcd_debugging_disk_backend_commit_rebalance_duration_seconds", seconds, bbolt],
  ["etcd_debugging_disk_backend_commit_spill_duration_seconds", seconds, bbolt],
  [
    "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
    exponentialBounds(0.5, 2, 14),
    "Always empty: Portal has no separate key index to compact.",
  ],
  ["etcd_debugging_server_watch_send_loop_control_stream_duration_seconds", seconds, loop],
  ["etcd_debugging_server_watch_send_loop_progress_duration_seconds", seconds, loop],
  ["etcd_debugging_server_watch_send_loop_watch_stream_duration_per_event_seconds", seconds, loop],
  ["etcd_debugging_server_watch_send_loop_watch_stream_duration_seconds", seconds, loop],
  [
    "etcd_debugging_snap_save_marshalling_duration_seconds",
    seconds,
    "Always empty: a snapshot marker is a single WAL record.",
  ],
];

export function registerPlaceholderMetrics(registry: MetricRegistry): void {
  for (const [name, type, help] of placeholders) {
    if (type === "counter") registry.counter(name, help, () => 0);
    else registry.gauge(name, help, () => 0);
  }
  for (const [name, bounds, help] of placeholderHistograms) {
    registry.histogram(name, help, new Histogram(bounds));
  }
}
