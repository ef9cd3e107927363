// Runs compaction steps at the configured rate. Timers fire late on a busy member, so the pacer
// makes up for the missed steps. Otherwise history could grow faster than it is compacted. Making
// up for them uses at most a third of the thread's time.

import { Backoff } from "../../../base/async/backoff.ts";
import type { Logger } from "../../../base/log/logger.ts";
import { formatDuration } from "../../../base/text/durations.ts";
import type { Clock } from "../../../io/time/clock.ts";
import { maxDropsPerStep } from "../../mvcc/compaction/removal-batcher.ts";
import type { PendingLoad } from "../../mvcc/state/prefetcher.ts";
import type { Store } from "../../mvcc/store.ts";
import { DatabaseDamagedError } from "../../storage/errors.ts";
import type { MemberMetrics } from "../metrics/member-metrics.ts";

export interface PacerOptions {
  /**
   * Pause between compaction batches. `compactionBatchLimit` is the number of versions that one
   * batch removes, and defaults to the store's own limit.
   */
  readonly compactionSleepMs: number;
  readonly compactionBatchLimit?: number;
}

export interface PacerDependencies {
  readonly store: Store;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly metrics: MemberMetrics;
  readonly containment: { compactionDamage?: DatabaseDamagedError | undefined };
}

const maxSliceMs = 5;
const maxYieldingSliceMs = 1.5;
const maxSliceSteps = 128;
/** Resolution of timers. A pause of this length does not indicate that the member is busy. */
const timerResolutionMs = 1;

export class CompactionPacer {
  isRunning = false;
  /** Called when a commit has failed. The commit is retried. */
  onFailed: ((error: Error) => void) | undefined;
  readonly #dependencies: PacerDependencies;
  readonly #pauseMs: number;
  readonly #backoff = new Backoff({ initialMs: 100, maxMs: 10_000 });
  #waiters: { revision: number; resolve(): void; reject(error: Error): void }[] = [];
  #isStopped = false;
  #seenRevision = 0;
  /** The cold data that the next step reads. */
  #load: PendingLoad;

  constructor(options: PacerOptions, dependencies: PacerDependencies) {
    const { compactionSleepMs, compactionBatchLimit = maxDropsPerStep } = options;
    // The configured pause applies to a whole batch, so divide it among the batch's steps.
    this.#pauseMs = compactionSleepMs * Math.min(1, maxDropsPerStep / compactionBatchLimit);
    this.#dependencies = dependencies;
  }

  /** Starts compacting, and continues until the store has nothing left to compact. */
  begin(): void {
    if (this.isRunning || this.#dependencies.containment.compactionDamage) return;
    this.isRunning = true;
    this.#backoff.reset();
    const reporter = new CompactionReporter(this.#dependencies);
    setImmediate(() => this.#work(reporter, 0));
  }

  /**
   * Resolves when the compactions up to `revision` have finished, or the work stops. Call it only
   * while `isRunning` is true.
   */
  whenDone(revision: number): Promise<void> {
    return new Promise((resolve, reject) => this.#waiters.push({ revision, resolve, reject }));
  }

  /** Rejects the pending calls of `whenDone`. The work continues. */
  rejectWaiters(error: Error): void {
    for (const { reject } of this.#waiters.splice(0)) reject(error);
  }

  stop(): void {
    this.#isStopped = true;
  }

  #work(reporter: CompactionReporter, pausedMs: number): void {
    const { store, clock, logger } = this.#dependencies;
    const stall = this.#isStopped ? undefined : store.prefetcher.whenResponsive();
    if (stall) return void stall.then(() => this.#work(reporter, 0));
    const error = store.takeCompactionFailure();
    if (
      this.#isStopped ||
      store.unapplied ||
      (error === undefined && !this.#slice(reporter, pausedMs))
    ) {
      this.isRunning = false;
      for (const { resolve } of this.#waiters.splice(0)) resolve();
      return;
    }
    this.#resolveWaitersUpTo(store.finishedCompaction);
    if (error) this.onFailed?.(error);
    if (error)
      logger
        .named("mvcc/compaction")
        .warn("failed to write a compaction; it will be retried", { error });
    const endedMs = clock.now();
    const again = () => this.#work(reporter, clock.now() - endedMs);
    if (this.#load && !error) return void this.#load.then(again);
    clock.setTimer(error ? this.#backoff.nextDelayMs() : this.#pauseMs, again, { unref: true });
  }

  #resolveWaitersUpTo(finished: number): void {
    for (const { revision, resolve } of this.#waiters) if (revision <= finished) resolve();
    this.#waiters = this.#waiters.filter(({ revision }) => revision > finished);
  }

  /**
   * Returns the length of the next slice. A write can wait behind two slices, one before its WAL
   * append and one after it. Slices are therefore shorter while writes are arriving, unless
   * compactions are queuing up.
   */
  #sliceMsAfter(pausedMs: number): number {
    const { currentRevision, pendingCompactions } = this.#dependencies.store;
    const yieldsToWrites = currentRevision !== this.#seenRevision && pendingCompactions <= 1;
    this.#seenRevision = currentRevision;
    if (!yieldsToWrites) return Math.min(maxSliceMs, pausedMs / 2);
    return Math.min(maxYieldingSliceMs, (pausedMs - timerResolutionMs) / 2);
  }

  /** Runs the steps that are due. Returns false when no work is left. */
  #slice(reporter: CompactionReporter, pausedMs: number): boolean {
    const { store, clock, metrics } = this.#dependencies;
    const startedMs = clock.now();
    const endMs = startedMs + this.#sliceMsAfter(pausedMs);
    let due = Math.min(maxSliceSteps, Math.round(pausedMs / this.#pauseMs));
    let hasMore: boolean;
    try {
      do {
        hasMore = store.compactionStep();
        this.#load = store.prefetcher.takePending();
      } while (hasMore && !this.#load && --due > 0 && clock.now() < endMs);
    } catch (error) {
      if (!(error instanceof DatabaseDamagedError)) throw error;
      this.#dependencies.containment.compactionDamage = error;
      return false;
    }
    reporter.afterStep();
    const endedMs = clock.now();
    metrics.compactionPauseMs.observe(endedMs - startedMs);
    metrics.pauses.record("compaction", startedMs, endedMs);
    return hasMore;
  }
}

/** Logs each finished compaction and records its metrics. */
class CompactionReporter {
  readonly #dependencies: PacerDependencies;
  #finished: number;
  #dropped: number;
  #startedMs: number;

  /** Create the reporter when compaction starts, because it measures the duration from then. */
  constructor(dependencies: PacerDependencies) {
    const { store, clock } = dependencies;
    this.#dependencies = dependencies;
    this.#finished = store.finishedCompaction;
    this.#dropped = store.compactedVersions;
    this.#startedMs = clock.now();
  }

  /**
   * Reports a compaction if one has finished since the last call. Call it after each slice of work.
   */
  afterStep(): void {
    const { store, clock, logger, metrics } = this.#dependencies;
    const revision = store.finishedCompaction;
    if (revision === this.#finished) return;
    const { totalBytes, inUseBytes } = store.size();
    const nowMs = clock.now();
    logger.named("mvcc/compaction").info("finished scheduled compaction", {
      "compact-revision": revision,
      took: formatDuration(nowMs - this.#startedMs),
      // The counter restarts when a snapshot replaces the database, so the difference can be
      // negative.
      "number-of-keys-compacted": Math.max(0, store.compactedVersions - this.#dropped),
      hash: store.compactionHashes.find((hash) => hash.revision === revision)?.hash ?? 0,
      "current-db-size-bytes": totalBytes,
      "current-db-size-in-use-bytes": inUseBytes,
    });
    metrics.compactionMs.observe(nowMs - this.#startedMs);
    metrics.lastCompactionSeconds = clock.wallNow() / 1000;
    this.#finished = revision;
    this.#dropped = store.compactedVersions;
    this.#startedMs = nowMs;
  }
}
