// Logs each finished compaction and records its metrics.

import type { Logger } from "../../../base/log/logger.ts";
import { formatDuration } from "../../../base/text/durations.ts";
import type { Clock } from "../../../io/time/clock.ts";
import type { Store } from "../../mvcc/store.ts";
import type { MemberMetrics } from "../member-metrics.ts";

export class CompactionReporter {
  readonly #store: Store;
  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #metrics: MemberMetrics;
  #finished: number;
  #dropped: number;
  #startedMs: number;

  /** Create the reporter when compaction starts, because it measures the duration from then. */
  constructor(store: Store, clock: Clock, log: Logger, metrics: MemberMetrics) {
    this.#metrics = metrics;
    this.#store = store;
    this.#clock = clock;
    this.#log = log;
    this.#finished = store.finishedCompaction;
    this.#dropped = store.compactedVersions;
    this.#startedMs = clock.now();
  }

  /**
   * Reports a compaction if one has finished since the last call. Call it after each slice of work.
   */
  afterStep(): void {
    const store = this.#store;
    const revision = store.finishedCompaction;
    if (revision === this.#finished) return;
    const { totalBytes, inUseBytes } = store.size();
    const nowMs = this.#clock.now();
    this.#log.named("mvcc/compaction").info("finished scheduled compaction", {
      "compact-revision": revision,
      took: formatDuration(nowMs - this.#startedMs),
      // The counter restarts when a snapshot replaces the database, so the difference can be
      // negative.
      "number-of-keys-compacted": Math.max(0, store.compactedVersions - this.#dropped),
      hash: store.compactionHashes.find((hash) => hash.revision === revision)?.hash ?? 0,
      "current-db-size-bytes": totalBytes,
      "current-db-size-in-use-bytes": inUseBytes,
    });
    this.#metrics.compactionMs.observe(nowMs - this.#startedMs);
    this.#metrics.lastCompactionSeconds = this.#clock.wallNow() / 1000;
    this.#finished = revision;
    this.#dropped = store.compactedVersions;
    this.#startedMs = nowMs;
  }
}
