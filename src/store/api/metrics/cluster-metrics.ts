// Publishes a member's cluster metrics under etcd's names: leadership, read index rounds,
// membership changes, applied commands and snapshots.

import type {
  HistogramSample,
  MetricRegistry,
  Sample,
} from "../../../base/metrics/metric-registry.ts";
import { CommandField } from "../../member/apply/command-field.ts";
import type { ApplyTimeSeries } from "../../member/metrics/apply-times.ts";
import type { MemberMetrics } from "../../member/metrics/member-metrics.ts";

export function registerClusterMetrics(registry: MetricRegistry, metrics: MemberMetrics): void {
  registerLeadership(registry, metrics);
  registerApplying(registry, metrics);
  registerSnapshots(registry, metrics);
}

function registerLeadership(registry: MetricRegistry, metrics: MemberMetrics): void {
  registry.counter(
    "etcd_server_leader_changes_seen_total",
    "Leader changes seen.",
    metrics.leaderChanges,
  );
  registry.counter(
    "etcd_server_heartbeat_send_failures_total",
    "Heartbeats that this leader sent more than one interval late.",
    metrics.lateHeartbeats,
  );
  registry.counter(
    "etcd_server_slow_read_indexes_total",
    "Read index requests that were retried because no response arrived.",
    metrics.repeatedReadRounds,
  );
  registry.counter(
    "etcd_server_read_indexes_failed_total",
    "Read index requests that failed.",
    metrics.failedReadRounds,
  );
  registry.counter(
    "etcd_server_learner_promote_successes",
    "Learners promoted while this member was the leader.",
    metrics.learnersPromoted,
  );
  registry.labelled(
    "counter",
    "etcd_server_learner_promote_failures",
    "Failed learner promotions, by reason.",
    () =>
      Array.from(metrics.promotionsRefused, ([Reason, { value }]): Sample => [{ Reason }, value]),
  );
}

function registerApplying(registry: MetricRegistry, { applyTimes }: MemberMetrics): void {
  registry.labelledHistogram("etcd_server_apply_duration_seconds", "Time to apply a command.", () =>
    Array.from(applyTimes.kinds(), sampleOf),
  );
  registry.counter(
    "etcd_server_slow_apply_total",
    "Commands that took more than 100 ms to apply.",
    applyTimes.slow,
  );
}

/** etcd's names for the commands, by field number. */
const commandNames = new Map<number, string>(
  Object.entries(CommandField).map(([name, field]) => [
    field,
    (name[0] as string).toUpperCase() + name.slice(1),
  ]),
);

function sampleOf({ field, success, times }: ApplyTimeSeries): HistogramSample {
  const op = commandNames.get(field) ?? "unknown";
  return [{ op, success: String(success), version: "v3" }, times];
}

function registerSnapshots(registry: MetricRegistry, metrics: MemberMetrics): void {
  registry.gauge(
    "etcd_server_snapshot_apply_in_progress_total",
    "Snapshots from other members that are being installed.",
    () => metrics.snapshotsBeingInstalled,
  );
  registry.histogram(
    "etcd_disk_backend_snapshot_duration_seconds",
    "Time to write a backend snapshot as a database file.",
    metrics.databaseFileSeconds,
  );
  const mark = "Time to write a snapshot marker to the WAL.";
  registry.histogram(
    "etcd_debugging_snap_save_total_duration_seconds",
    mark,
    metrics.snapshotRecordSeconds,
  );
  registry.histogram("etcd_snap_fsync_duration_seconds", mark, metrics.snapshotRecordSeconds);
}
