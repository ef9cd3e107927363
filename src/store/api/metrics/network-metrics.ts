// Publishes the metrics of peer traffic under etcd's `etcd_network_*` names, labelled with member
// ids.

import type { Counter, Histogram } from "../../../base/metrics/instruments.ts";
import type { Labels, MetricRegistry, Sample } from "../../../base/metrics/metric-registry.ts";
import type { PeerCounters, PeerMetrics } from "../../peer/peer-metrics.ts";

export interface NetworkMetricSources {
  readonly memberId: bigint;
  readonly metrics: PeerMetrics;
  /** Returns the other members, whether or not they are reachable. */
  readonly peers: () => Iterable<{ readonly id: bigint }>;
}

export function registerNetworkMetrics(
  registry: MetricRegistry,
  sources: NetworkMetricSources,
): void {
  registerPeers(registry, sources);
  const counters = counterFamilies(registry, sources);
  counters("To", "peer_sent_bytes_total", "Bytes sent to peers.", (one) => one.sentBytes);
  counters("From", "peer_received_bytes_total", "Bytes received from peers.", (one) => {
    return one.receivedBytes;
  });
  counters("To", "peer_sent_failures_total", "Messages that could not be sent to peers.", (one) => {
    return one.sendFailures;
  });
  counters(
    "From",
    "peer_received_failures_total",
    "Messages from peers that were rejected.",
    (one) => {
      return one.receiveFailures;
    },
  );
  counters("To", "snapshot_send_success", "Snapshots sent.", (one) => one.snapshotsSent);
  counters("To", "snapshot_send_failures", "Snapshots that could not be sent.", (one) => {
    return one.snapshotSendFailures;
  });
  counters("From", "snapshot_receive_success", "Snapshots received.", (one) => {
    return one.snapshotsReceived;
  });
  counters("From", "snapshot_receive_failures", "Snapshots that could not be received.", (one) => {
    return one.snapshotReceiveFailures;
  });
  registerDurations(registry, sources);
  registry.histogram(
    "etcd_snap_db_save_total_duration_seconds",
    "Time to save a received snapshot.",
    sources.metrics.snapshotSaveSeconds,
  );
  registry.histogram(
    "etcd_snap_db_fsync_duration_seconds",
    "Time to sync a received snapshot to disk.",
    sources.metrics.snapshotSyncSeconds,
  );
}

function registerPeers(registry: MetricRegistry, sources: NetworkMetricSources): void {
  const { metrics, peers } = sources;
  const Local = sources.memberId.toString(16);
  const pair = (id: bigint) => ({ Local, Remote: id.toString(16) });
  registry.labelled("gauge", "etcd_network_known_peers", "Known members, including this one.", () =>
    [sources.memberId, ...Array.from(peers(), ({ id }) => id)].map((id): Sample => [pair(id), 1]),
  );
  registry.labelled("gauge", "etcd_network_active_peers", "Whether each peer is reachable.", () =>
    Array.from(peers(), ({ id }): Sample => [pair(id), metrics.of(id).active]),
  );
  registry.labelled(
    "counter",
    "etcd_network_disconnected_peers_total",
    "Disconnections from peers.",
    () => samplesOf(sources, pair, (one) => one.disconnects.value),
  );
  registry.labelled(
    "gauge",
    "etcd_network_snapshot_send_inflights_total",
    "Snapshots being sent.",
    () =>
      samplesOf(
        sources,
        (id) => ({ To: id.toString(16) }),
        (one) => one.snapshotSendsInFlight,
      ),
  );
  registry.labelled(
    "gauge",
    "etcd_network_snapshot_receive_inflights_total",
    "Snapshots being received.",
    () =>
      samplesOf(
        sources,
        (id) => ({ From: id.toString(16) }),
        (one) => one.snapshotReceivesInFlight,
      ),
  );
}

function registerDurations(registry: MetricRegistry, sources: NetworkMetricSources): void {
  const family = (
    label: "To" | "From",
    name: string,
    help: string,
    read: (one: PeerCounters) => Histogram,
  ): void =>
    registry.labelledHistogram(`etcd_network_${name}`, help, () =>
      samplesOf(sources, (id) => ({ [label]: id.toString(16) }), read),
    );
  family("To", "peer_round_trip_time_seconds", "Round-trip time to peers.", (one) => {
    return one.roundTripSeconds;
  });
  family("To", "snapshot_send_total_duration_seconds", "Time to send a snapshot.", (one) => {
    return one.snapshotSendSeconds;
  });
  family(
    "From",
    "snapshot_receive_total_duration_seconds",
    "Time to receive a snapshot.",
    (one) => {
      return one.snapshotReceiveSeconds;
    },
  );
}

function counterFamilies(registry: MetricRegistry, sources: NetworkMetricSources) {
  return (
    label: "To" | "From",
    name: string,
    help: string,
    read: (one: PeerCounters) => Counter,
  ): void =>
    registry.labelled("counter", `etcd_network_${name}`, help, () =>
      samplesOf(
        sources,
        (id) => ({ [label]: id.toString(16) }),
        (one) => read(one).value,
      ),
    );
}

/**
 * Returns a sample for every peer, starting at zero. If a series first appeared with a failure,
 * `rate()` would miss that failure.
 */
function samplesOf<Value>(
  { metrics, peers }: NetworkMetricSources,
  labels: (id: bigint) => Labels,
  read: (one: PeerCounters) => Value,
): [Labels, Value][] {
  for (const { id } of peers()) metrics.of(id);
  return Array.from(metrics.all(), (one) => [labels(one.id), read(one)]);
}
