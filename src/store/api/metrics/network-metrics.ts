// Publishes the metrics of peer traffic under etcd's `etcd_network_*` names, labelled with member
// ids.

import type { Labels, MetricRegistry, Sample } from "../../../base/metrics/metric-registry.ts";
import type { PeerCounters, PeerMetrics } from "../../peer/peer-metrics.ts";

export interface NetworkMetricSources {
  readonly memberId: bigint;
  readonly metrics: PeerMetrics;
  /** Returns the other members, whether or not they are reachable. */
  readonly peers: () => Iterable<{ readonly id: bigint }>;
}

/** Each row has a name, the label for the peer's id, a field of `PeerCounters` and a help text. */
const counters = [
  ["disconnected_peers_total", "Remote", "disconnects", "Disconnections from peers."],
  ["peer_sent_bytes_total", "To", "sentBytes", "Bytes sent to peers."],
  ["peer_received_bytes_total", "From", "receivedBytes", "Bytes received from peers."],
  ["peer_sent_failures_total", "To", "sendFailures", "Messages that could not be sent to peers."],
  [
    "peer_received_failures_total",
    "From",
    "receiveFailures",
    "Messages from peers that were rejected.",
  ],
  ["snapshot_send_success", "To", "snapshotsSent", "Snapshots sent."],
  ["snapshot_send_failures", "To", "snapshotSendFailures", "Snapshots that could not be sent."],
  ["snapshot_receive_success", "From", "snapshotsReceived", "Snapshots received."],
  [
    "snapshot_receive_failures",
    "From",
    "snapshotReceiveFailures",
    "Snapshots that could not be received.",
  ],
] as const;
const gauges = [
  ["snapshot_send_inflights_total", "To", "snapshotSendsInFlight", "Snapshots being sent."],
  [
    "snapshot_receive_inflights_total",
    "From",
    "snapshotReceivesInFlight",
    "Snapshots being received.",
  ],
] as const;
const histograms = [
  ["peer_round_trip_time_seconds", "To", "roundTripSeconds", "Round-trip time to peers."],
  ["snapshot_send_total_duration_seconds", "To", "snapshotSendSeconds", "Time to send a snapshot."],
  [
    "snapshot_receive_total_duration_seconds",
    "From",
    "snapshotReceiveSeconds",
    "Time to receive a snapshot.",
  ],
] as const;

export function registerNetworkMetrics(
  registry: MetricRegistry,
  { memberId, metrics, peers }: NetworkMetricSources,
): void {
  const pair = (id: bigint): Labels => ({ Local: memberId.toString(16), Remote: id.toString(16) });
  // Every peer has a sample, starting at zero. If a series first appeared with a failure, `rate()`
  // would miss that failure.
  const samples = <Value>(label: string, read: (one: PeerCounters) => Value): [Labels, Value][] => {
    for (const { id } of peers()) metrics.of(id);
    const labelsOf = (id: bigint) => (label === "Remote" ? pair(id) : { [label]: id.toString(16) });
    return Array.from(metrics.all(), (one) => [labelsOf(one.id), read(one)]);
  };
  for (const [name, label, field, help] of counters)
    registry.labelled("counter", `etcd_network_${name}`, help, () =>
      samples(label, (one) => one[field].value),
    );
  for (const [name, label, field, help] of gauges)
    registry.labelled("gauge", `etcd_network_${name}`, help, () =>
      samples(label, (one) => one[field]),
    );
  for (const [name, label, field, help] of histograms)
    registry.labelledHistogram(`etcd_network_${name}`, help, () =>
      samples(label, (one) => one[field]),
    );
  registry.labelled("gauge", "etcd_network_known_peers", "Known members, including this one.", () =>
    [memberId, ...Array.from(peers(), ({ id }) => id)].map((id): Sample => [pair(id), 1]),
  );
  registry.labelled("gauge", "etcd_network_active_peers", "Whether each peer is reachable.", () =>
    Array.from(peers(), ({ id }): Sample => [pair(id), metrics.of(id).active]),
  );
  registry.histogram(
    "etcd_snap_db_save_total_duration_seconds",
    "Time to save a received snapshot.",
    metrics.snapshotSaveSeconds,
  );
  registry.histogram(
    "etcd_snap_db_fsync_duration_seconds",
    "Time to sync a received snapshot to disk.",
    metrics.snapshotSyncSeconds,
  );
}
