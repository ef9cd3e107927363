// Per-peer counters of the transport. The metrics endpoint publishes them as etcd_network_*.

import { Counter, exponentialBounds, Histogram } from "../../base/metrics/instruments.ts";

/** The counters for one peer. Durations are in seconds. */
export class PeerCounters {
  /** The other member's id. */
  readonly id: bigint;
  readonly sentBytes = new Counter();
  readonly receivedBytes = new Counter();
  readonly sendFailures = new Counter();
  readonly receiveFailures = new Counter();
  readonly disconnects = new Counter();
  readonly snapshotsSent = new Counter();
  readonly snapshotSendFailures = new Counter();
  readonly snapshotSendSeconds = new Histogram(exponentialBounds(0.1, 2, 10));
  readonly snapshotsReceived = new Counter();
  readonly snapshotReceiveFailures = new Counter();
  readonly snapshotReceiveSeconds = new Histogram(exponentialBounds(0.1, 2, 10));
  readonly roundTripSeconds = new Histogram(exponentialBounds(0.0001, 2, 16));
  /**
   * A gauge that is 1 while the peer is reachable. The gauges below track snapshot transfers in
   * progress.
   */
  active = 0;
  snapshotSendsInFlight = 0;
  snapshotReceivesInFlight = 0;
  snapshotSendDoneBytes = 0;
  snapshotReceiveDoneBytes = 0;

  constructor(id: bigint) {
    this.id = id;
  }
}

/**
 * Maximum number of ids that get their own counters. Traffic for any further id is counted under id
 * 0.
 */
const maxTrackedIds = 64;

export class PeerMetrics {
  /**
   * The time from the first byte of a received snapshot until it is durable. The next histogram
   * times only the final sync.
   */
  readonly snapshotSaveSeconds = new Histogram(exponentialBounds(0.1, 2, 10));
  readonly snapshotSyncSeconds = new Histogram(exponentialBounds(0.001, 2, 14));
  readonly #byPeer = new Map<bigint, PeerCounters>();

  /**
   * Returns the counters of a peer. They are kept after the peer is removed, so that metrics never
   * decrease.
   */
  of(id: bigint): PeerCounters {
    const known = this.#byPeer.get(id);
    if (known !== undefined) return known;
    if (id !== 0n && this.#byPeer.size >= maxTrackedIds) return this.of(0n);
    const counters = new PeerCounters(id);
    this.#byPeer.set(id, counters);
    return counters;
  }

  all(): Iterable<PeerCounters> {
    return this.#byPeer.values();
  }
}
