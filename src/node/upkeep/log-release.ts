// Decides when the WAL gets a snapshot record and when its old segments are removed.
//
// A record is due after `snapshotEntries` entries, and also whenever the applied entries have reached a new segment.
// The second rule bounds the WAL, and the replay at a start, in bytes however large the entries are.

import type { Logger } from "../../base/log.ts";
import type { Clock } from "../../io/clock.ts";
import type { RawNode } from "../../raft/raw-node.ts";
import type { CatchUps } from "../loop/catch-ups.ts";
import type { Log, LogSnapshot } from "../loop/log.ts";
import type { MemberMetrics } from "../member-metrics.ts";

export interface LogReleaseDependencies {
  readonly clock: Clock;
  readonly log: Log;
  readonly raw: Pick<RawNode, "applied">;
  readonly catchUps: Pick<CatchUps, "retainedIndex">;
  readonly metrics: MemberMetrics;
  readonly logger: Logger;
}

export class LogRelease {
  readonly #snapshotEntries: number;
  readonly #dependencies: LogReleaseDependencies;
  /** The index of the last record that this process wrote. The database holds it durably. */
  #snapshotIndex = 0;
  #releasedIndex = 0;

  constructor(options: { readonly snapshotEntries: number }, dependencies: LogReleaseDependencies) {
    this.#snapshotEntries = options.snapshotEntries;
    this.#dependencies = dependencies;
  }

  /** Whether a flush up to `index` would be followed by a record or a removal. */
  isDue(index: number): boolean {
    return this.#needsRecord(index) || this.#limit() > this.#releasedIndex;
  }

  /** The database durably holds everything up to this entry. Calls must not overlap. */
  async onFlushed(snapshot: LogSnapshot): Promise<void> {
    const { clock, log, metrics, logger } = this.#dependencies;
    const { index } = snapshot;
    // This comes first because it needs no space: on a full disk it may free the space for the record.
    await this.#release();
    if (!this.#needsRecord(index)) return;
    const startedMs = clock.now();
    await log.saveSnapshot(snapshot);
    metrics.snapshotMarkSeconds.observe((clock.now() - startedMs) / 1000);
    this.#snapshotIndex = index;
    await this.#release();
    logger.named("node/housekeeping").info("saved snapshot", { "snapshot-index": index });
  }

  #needsRecord(index: number): boolean {
    const { log } = this.#dependencies;
    if (index - this.#snapshotIndex >= this.#snapshotEntries) return true;
    return log.bytesAfter(index) < log.bytesAfter(this.#snapshotIndex);
  }

  /**
   * The store is ahead of the core's applied index while a received snapshot is installed. Until that is complete, a
   * restart would open the old database and need the segments after it.
   */
  #limit(): number {
    const { raw, catchUps } = this.#dependencies;
    return Math.min(this.#snapshotIndex, raw.applied, catchUps.retainedIndex);
  }

  async #release(): Promise<void> {
    const index = this.#limit();
    if (index <= this.#releasedIndex) return;
    await this.#dependencies.log.release(index);
    this.#releasedIndex = index;
  }
}
