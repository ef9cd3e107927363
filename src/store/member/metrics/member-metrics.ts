// The counters and histograms of one member. The member's components update them, and the metrics
// endpoint publishes them under etcd's names. Durations are in seconds unless the name ends in
// `Ms`.

import { Counter, exponentialBounds, Histogram } from "../../../base/metrics/instruments.ts";
import { ApplyTimes } from "./apply-times.ts";
import { Pauses } from "./pauses.ts";

export class MemberMetrics {
  /** Time from submitting a batch to the WAL until it is durable. */
  readonly walFsyncSeconds = new Histogram(exponentialBounds(0.001, 2, 14));
  /** Bytes of entries written to the WAL. */
  readonly walBytes = new Counter();
  /** Duration of one memtable flush. */
  readonly backendCommitSeconds = new Histogram(exponentialBounds(0.001, 2, 14));
  readonly proposalsFailed = new Counter();
  /**
   * Number of applied put commands. `deletes`, `txns` and `ranges` count the other request types.
   */
  readonly puts = new Counter();
  /** Total size of the applied put requests. */
  readonly putBytes = new Counter();
  readonly deletes = new Counter();
  readonly txns = new Counter();
  readonly ranges = new Counter();
  readonly leasesGranted = new Counter();
  readonly leasesRevoked = new Counter();
  /** TTLs of the granted leases, in seconds. */
  readonly leaseTtls = new Histogram(exponentialBounds(1, 2, 24));
  readonly leasesRenewed = new Counter();
  readonly leasesExpired = new Counter();
  readonly applyTimes = new ApplyTimes();
  readonly pauses = new Pauses();
  readonly leaderChanges = new Counter();
  /** Heartbeats that this leader sent more than one heartbeat interval late. */
  readonly lateHeartbeats = new Counter();
  /** ReadIndex rounds that were retried. The next counter counts the failed rounds. */
  readonly repeatedReadRounds = new Counter();
  readonly failedReadRounds = new Counter();
  readonly learnersPromoted = new Counter();
  /** Rejected learner promotions, by error message. */
  readonly promotionsRefused = new Map<string, Counter>();
  readonly snapshotsInstalled = new Counter();
  /** Gauge of the snapshots that are currently being installed. */
  snapshotsBeingInstalled = 0;
  /** Time to write a snapshot file, for another member or for a backup. */
  readonly databaseFileSeconds = new Histogram(exponentialBounds(0.01, 2, 17));
  /** Time to write a snapshot record to the WAL. */
  readonly snapshotRecordSeconds = new Histogram(exponentialBounds(0.001, 2, 14));
  /** Duration of one slice of a compaction, in milliseconds. */
  readonly compactionPauseMs = new Histogram(exponentialBounds(1, 2, 13));
  /**
   * Duration of a whole compaction, in milliseconds. `lastCompactionSeconds` is the Unix time at
   * which the last one finished, or 0.
   */
  readonly compactionMs = new Histogram(exponentialBounds(100, 2, 14));
  lastCompactionSeconds = 0;
  /** Gauge of the defragmentations in progress. */
  defragmenting = 0;
  readonly defragmentSeconds = new Histogram(exponentialBounds(0.1, 2, 13));

  /**
   * Counts a rejected promotion. Messages beyond the first 32 distinct ones count as "other", which
   * bounds the label's cardinality.
   */
  onPromotionRefused(message: string): void {
    const isKnown = this.promotionsRefused.has(message) || this.promotionsRefused.size < 32;
    const reason = isKnown ? message : "other";
    const counter = this.promotionsRefused.get(reason) ?? new Counter();
    counter.value += 1;
    this.promotionsRefused.set(reason, counter);
  }

  /**
   * Records a completed WAL write with its duration in milliseconds and the size of its entries.
   */
  onLogWritten(ms: number, bytes: number): void {
    this.walFsyncSeconds.observe(ms / 1000);
    this.walBytes.value += bytes;
  }
}
