// Decides when the WAL gets a snapshot record and when its old segments are removed.
//
// A record is due after `snapshotCount` entries, and also whenever the applied entries have reached a new segment.
// The second rule bounds the WAL, and the replay at a start, in bytes however large the entries are.

import type { Logger } from "../../../base/log/logger.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { WalSnapshot } from "../../wal/format.ts";
import { maxSalvageLogBytes } from "../damage/damage-containment.ts";
import type { CatchUps } from "../log/catch-ups.ts";
import type { Log } from "../log/log.ts";
import type { MemberMetrics } from "../metrics/member-metrics.ts";

export interface LogReleaseDependencies {
  readonly clock: Clock;
  readonly metrics: MemberMetrics;
  readonly logger: Logger;
  readonly log: Pick<Log, "bytesAfter" | "release" | "saveSnapshot">;
  readonly raw: Pick<RawNode, "applied">;
  readonly catchUps: Pick<CatchUps, "retainedIndex">;
  /** Returns true while old segments could fill a gap in the database, and there is space. */
  readonly keepsForSalvage?: () => boolean;
}

export class LogRelease {
  readonly #snapshotCount: number;
  readonly #dependencies: LogReleaseDependencies;
  /**
   * Index of the last snapshot record that this process wrote. The database durably holds
   * everything up to it.
   */
  #snapshotIndex = 0;
  #releasedIndex = 0;

  constructor(options: { readonly snapshotCount: number }, dependencies: LogReleaseDependencies) {
    this.#snapshotCount = options.snapshotCount;
    this.#dependencies = dependencies;
  }

  /**
   * Returns true if the size of the WAL calls for a flush up to `index`, even if the store has no
   * changes. The entry count is not considered here. It is measured from index 0 after a start, so
   * it would trigger a record that finishes the takeover of etcd's data too early.
   */
  isDue(index: number): boolean {
    return this.#isInNewSegment(index) || this.#limit() > this.#releasedIndex;
  }

  /**
   * Called when the database durably holds everything up to the snapshot's index. Calls must not
   * overlap.
   */
  async onFlushed(snapshot: WalSnapshot): Promise<void> {
    const { clock, log, metrics, logger } = this.#dependencies;
    const { index } = snapshot;
    // This comes first because it needs no space: on a full disk it may free the space for the record.
    await this.#release();
    if (index - this.#snapshotIndex < this.#snapshotCount && !this.#isInNewSegment(index)) return;
    const startedMs = clock.now();
    await log.saveSnapshot(snapshot);
    metrics.snapshotRecordSeconds.observe((clock.now() - startedMs) / 1000);
    this.#snapshotIndex = index;
    await this.#release();
    logger.named("node/housekeeping").info("saved snapshot", { "snapshot-index": index });
  }

  /**
   * Called when a flush lacks space, with the index that the database durably holds. Segments from
   * before the start may be what fills the disk. Never rejects, because the next failed flush retries.
   */
  onFull(index: number): Promise<void> {
    return this.#release(index).catch(() => {});
  }

  #isInNewSegment(index: number): boolean {
    const { log } = this.#dependencies;
    return log.bytesAfter(index) < log.bytesAfter(this.#snapshotIndex);
  }

  /**
   * Returns the index up to which the WAL may be released.
   *
   * The store is ahead of the core's applied index while a received snapshot is installed. Until
   * that is complete, a restart would open the old database and read the WAL from that database's
   * last flush, which can be earlier than the applied index. Nothing more is therefore released
   * until the core has reached the record.
   */
  #limit(flushedIndex = this.#snapshotIndex): number {
    const { raw, catchUps, log, keepsForSalvage } = this.#dependencies;
    if (keepsForSalvage?.() && log.bytesAfter(0) < maxSalvageLogBytes) return this.#releasedIndex;
    if (raw.applied < flushedIndex) return this.#releasedIndex;
    return Math.min(flushedIndex, catchUps.retainedIndex);
  }

  async #release(flushedIndex?: number): Promise<void> {
    const index = this.#limit(flushedIndex);
    if (index <= this.#releasedIndex) return;
    await this.#dependencies.log.release(index);
    this.#releasedIndex = index;
  }
}
